# Prometheus with the files of this folder, for ../compose.yaml.
FROM prom/prometheus:v2.53.0
# The image's user is nobody.
COPY --chown=65534:65534 . /etc/prometheus/
