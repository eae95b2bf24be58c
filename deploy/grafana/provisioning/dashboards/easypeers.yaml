apiVersion: 1
providers:
  - name: easypeers
    type: file
    disableDeletion: true
    options: { path: /etc/grafana/dashboards }
