# Caddy with the Caddyfile of this folder, for ../compose.yaml.
FROM caddy:2.11.2-alpine
# The image's user is root, but without capabilities it can read only what it owns.
COPY --chown=0:0 Caddyfile /etc/caddy/
