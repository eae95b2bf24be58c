# One tracker: kubectl apply -k deploy/k8s/base. Its ServiceMonitor needs the Prometheus operator. On a cluster
# without that operator, use deploy/k8s/plain/one-node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: easypeers
resources:
  - namespace.yaml
  - deployment.yaml
  - service.yaml
  - pdb.yaml
  - networkpolicy.yaml
  - servicemonitor.yaml
images:
  - name: easypeers-tracker
    newTag: latest
