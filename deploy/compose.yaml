# Tracker, Prometheus and Grafana on one host:
#
#   docker compose -f deploy/compose.yaml up -d                  tracker :3000, Grafana :3001
#   docker compose -f deploy/compose.yaml --profile tls up -d    Caddy with a certificate for EASYPEERS_DOMAIN. Once that
#                                                                variable is set, only this host can reach port 3000
#   ... --profile peer       a native peer that keeps the topic EASYPEERS_TOPIC alive
#   ... --profile turn       coturn; needs a secret that the containers' users can read:
#                                openssl rand -hex 32 >deploy/coturn/secret && chmod 644 deploy/coturn/secret
#                            It also needs TURN_EXTERNAL_IP=PUBLIC/PRIVATE if the host's public address is mapped to a private one
#   ... --profile cluster    two more trackers as one, behind a proxy on :3002, over Redis. To keep documents, they
#                            need the URL of a Redis that saves to disk in EASYPEERS_STORE
#
# Put the tracker's settings in deploy/.env, such as EASYPEERS_TOKEN_SECRET=... docs/reference.md lists them, and
# docs/hosting.md is the guide. This file needs Compose 2.24 or newer.
#
# The configuration of Prometheus, Grafana, Caddy and coturn is copied into their images, so add --build after you change it.
# A mounted file would keep its owner and mode, and with a strict umask the service could not read it.

name: easypeers

x-hardened: &hardened
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 256
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

x-tracker: &tracker
  <<: *hardened
  # Only the service `tracker` builds it. Compose runs builds at once, and the second export of one name can fail.
  image: easypeers-tracker
  pull_policy: never
  mem_limit: 1g
  # Later files win. The last one takes each setting from the shell, if it is set there.
  env_file:
    - { path: ../.env, required: false }
    - { path: .env, required: false }
    - settings.env
  # Must be longer than EASYPEERS_DRAIN_TIMEOUT. Otherwise connections are cut instead of closed.
  stop_grace_period: 20s

services:
  tracker:
    <<: *tracker
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      target: tracker
    environment: &tracker-environment
      EASYPEERS_LOG_FORMAT: ${EASYPEERS_LOG_FORMAT:-json}
      # Only Caddy and the balancer. Clients from outside may arrive with the gateway's address.
      EASYPEERS_TRUSTED_PROXY: 172.30.99.2,172.30.99.3,${EASYPEERS_TRUSTED_PROXY:-}
      # These may be in .env for other services.
      EASYPEERS_KEY: ""
      EASYPEERS_PASSWORD: ""
      GRAFANA_PASSWORD: ""
      PORT: ""
    # With a domain, clients come through Caddy, which hides /metrics.
    ports: ["${EASYPEERS_DOMAIN:+127.0.0.1:}3000:3000"]
    # For EASYPEERS_STORE=/state/documents.db.
    volumes: ["state:/state"]
    networks: [default, front]

  prometheus:
    <<: *hardened
    build: prometheus
    mem_limit: 1g
    volumes: ["prometheus:/prometheus"]
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    <<: *hardened
    build: grafana
    mem_limit: 512m
    environment:
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-change-me}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/easypeers.json
    volumes: ["grafana:/var/lib/grafana"]
    ports: ["127.0.0.1:3001:3000"]
    depends_on: [prometheus]

  peer:
    <<: *hardened
    profiles: [peer]
    image: easypeers-peer
    build:
      context: ..
      dockerfile: deploy/Dockerfile
      target: peer
    mem_limit: 256m
    environment:
      # If the tracker needs access tokens, set this to ws://tracker:3000/?token=TOKEN.
      EASYPEERS_TRACKER: ${EASYPEERS_TRACKER:-ws://tracker:3000}
      EASYPEERS_TOPIC:
      EASYPEERS_PASSWORD:
      EASYPEERS_KEY:
      EASYPEERS_LOG_LEVEL:
    command:
      - --stay
      - --json
      - --udp-port=40000
      - --public-address=${EASYPEERS_PUBLIC_ADDRESS:-127.0.0.1}
    ports: ["40000:40000/udp"]
    depends_on: { tracker: { condition: service_healthy } }

  coturn:
    <<: *hardened
    profiles: [turn]
    build: coturn
    # The program's file has this capability, so it does not start without it.
    cap_add: [NET_BIND_SERVICE]
    mem_limit: 512m
    # Each relay opens a port, and Docker starts a process for each published port.
    network_mode: host
    entrypoint: [/bin/sh, /etc/coturn/start.sh]
    command: [/run/secrets/turn, "--realm=${EASYPEERS_DOMAIN:-localhost}", --pidfile=/tmp/turnserver.pid]
    environment:
      TURN_EXTERNAL_IP: ${TURN_EXTERNAL_IP:-}
    secrets: [turn]
    tmpfs: [/tmp, /var/lib/coturn]

  # A second tracker, on :3003, that names coturn in /ice.json.
  tracker-turn:
    <<: *tracker
    profiles: [turn]
    environment:
      <<: *tracker-environment
      EASYPEERS_ICE_SERVER: stun:${EASYPEERS_DOMAIN:-localhost}:3478,turn:${EASYPEERS_DOMAIN:-localhost}:3478
      EASYPEERS_TURN_SECRET_FILE: /run/secrets/turn
    secrets: [turn]
    ports: ["3003:3000"]
    volumes: ["state-turn:/state"]

  caddy:
    <<: *hardened
    profiles: [tls]
    build: caddy
    cap_add: [NET_BIND_SERVICE]
    # Caddy needs about 85 KiB for each WebSocket, and refuses those beyond the maximum. Raise both limits together.
    mem_limit: ${CADDY_MEMORY:-1g}
    environment:
      CADDY_MAX_SOCKETS: ${CADDY_MAX_SOCKETS:-8000}
      EASYPEERS_DOMAIN: ${EASYPEERS_DOMAIN:-localhost}
      EASYPEERS_UPSTREAM: tracker:3000
    volumes: ["caddy:/data"]
    tmpfs: [/config]
    ports: ["80:80", "443:443"]
    networks: { front: { ipv4_address: 172.30.99.2 } }
    depends_on: { tracker: { condition: service_healthy } }

  redis:
    <<: *hardened
    profiles: [cluster]
    image: redis:7.2.5-alpine
    user: "999:1000"
    mem_limit: 512m
    # Nothing to store: counts and messages under way are worthless after a restart.
    command: [redis-server, --save, "", --appendonly, "no", --maxmemory, 400mb]
    networks: [cluster]

  tracker-1: &node
    <<: *tracker
    profiles: [cluster]
    environment:
      <<: *tracker-environment
      EASYPEERS_CLUSTER_URL: ${EASYPEERS_CLUSTER_URL:-redis://redis:6379}
    networks: [cluster, default, front]
    volumes: ["state-1:/state"]
    depends_on: [redis]

  tracker-2:
    <<: *node
    volumes: ["state-2:/state"]

  balancer:
    <<: *hardened
    profiles: [cluster]
    build: caddy
    cap_add: [NET_BIND_SERVICE]
    # The maximum is for each of the two nodes.
    mem_limit: ${CADDY_MEMORY:-2g}
    environment:
      CADDY_MAX_SOCKETS: ${CADDY_MAX_SOCKETS:-8000}
      EASYPEERS_DOMAIN: http://
      EASYPEERS_UPSTREAM: tracker-1:3000 tracker-2:3000
    tmpfs: [/config, /data]
    ports: ["3002:80"]
    networks: { front: { ipv4_address: 172.30.99.3 } }
    depends_on: [tracker-1, tracker-2]

networks:
  default:
  cluster:
    internal: true
  # Fixed addresses, for EASYPEERS_TRUSTED_PROXY. Docker does not reserve them, so other containers get theirs
  # from the upper half.
  front:
    ipam: { config: [{ subnet: 172.30.99.0/24, gateway: 172.30.99.1, ip_range: 172.30.99.128/25 }] }

volumes:
  caddy:
  grafana:
  prometheus:
  state:
  state-1:
  state-2:
  state-turn:

secrets:
  turn:
    file: ./coturn/secret
