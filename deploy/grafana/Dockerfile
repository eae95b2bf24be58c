# Grafana with the files of this folder, for ../compose.yaml.
FROM grafana/grafana:11.1.0
# The image's user is 472. The dashboards are not in /var/lib/grafana, because the volume there would keep their first version.
COPY --chown=472:0 provisioning /etc/grafana/provisioning/
COPY --chown=472:0 dashboards /etc/grafana/dashboards/
