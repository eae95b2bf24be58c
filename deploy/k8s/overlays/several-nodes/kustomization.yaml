# Three trackers as one, over Redis: kubectl apply -k deploy/k8s/overlays/several-nodes
# On a cluster without the Prometheus operator, use deploy/k8s/plain/several-nodes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: easypeers
resources:
  - ../../base
  - redis.yaml
patches:
  - path: tracker.yaml
  - path: networkpolicy.yaml
  - path: pdb.yaml
