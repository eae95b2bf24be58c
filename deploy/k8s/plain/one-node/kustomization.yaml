# One tracker, on a cluster without the Prometheus operator: kubectl apply -k deploy/k8s/plain/one-node
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../base
patches:
  - target:
      kind: ServiceMonitor
    patch: |
      $patch: delete
      apiVersion: monitoring.coreos.com/v1
      kind: ServiceMonitor
      metadata:
        name: easypeers-tracker
