apiVersion: apps/v1
kind: Deployment
metadata:
  name: tracker
spec:
  replicas: 3
  template:
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: easypeers-tracker
      containers:
        - name: tracker
          env:
            - name: EASYPEERS_CLUSTER_URL
              value: redis://redis:6379
            # The other nodes pass links of the WebSocket fallback on to this address.
            - name: EASYPEERS_CLUSTER_ADVERTISE
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
          # A node that is full leaves new clients to the others.
          readinessProbe:
            httpGet:
              path: /readyz
