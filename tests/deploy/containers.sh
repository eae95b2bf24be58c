#!/usr/bin/env bash
# Builds both images with both of Docker's builders, starts each Compose file, and sends a message between two peers through it.
# Needs Docker with Compose 2.24 or newer, and the ports that the Compose files publish.
set -euo pipefail
cd "$(dirname "$0")/../.."

scratch=$(mktemp -d)
chmod 755 "$scratch"
# Projects of their own, so that `down --volumes` cannot remove the data of a real deployment.
stack() { docker compose --project-name easypeers-test --file deploy/compose.yaml --profile peer "$@"; }
cluster() { docker compose --project-name easypeers-test-cluster --file deploy/compose.yaml --profile cluster "$@"; }
server() {
  EASYPEERS_DOMAIN=unused.invalid docker compose --project-name easypeers-test-server \
    --file deploy/server/compose.yaml --file "$scratch/self-signed.yaml" "$@"
}

# No authority can reach a test machine, so the tracker signs its own certificate.
cat >"$scratch/self-signed.yaml" <<'END'
services:
  tracker:
    environment:
      EASYPEERS_ACME_DOMAIN: ""
      EASYPEERS_LISTEN: "[::]:443"
      EASYPEERS_TLS_SELF_SIGNED: /state/authority.pem
      EASYPEERS_TLS_NAME: localhost
END

finish() {
  local status=$? project
  set +e
  for project in stack cluster server; do
    [ "$status" -eq 0 ] || "$project" logs --tail 50
    "$project" down --volumes
  done
  docker rm --force easypeers-test-port easypeers-test-flag easypeers-test-listener easypeers-test-member 2>/dev/null
  rm -rf "$scratch"
  exit "$status"
}
trap finish EXIT

wait_for() { # TEXT COMMAND...
  local deadline=$((SECONDS + 120))
  until [[ $("${@:2}" 2>&1) == *"$1"* ]]; do
    [ "$SECONDS" -lt "$deadline" ] || { echo "\"${*:2}\" never printed \"$1\"" >&2 && return 1; }
    sleep 1
  done
}
health() { docker inspect --format 'is {{.State.Health.Status}}' "$1"; }

echo '-- the older builder, which a client without buildx uses'
DOCKER_BUILDKIT=0 docker build --file deploy/Dockerfile --target tracker --tag easypeers-test-older .
# A placeholder in place of the program would print nothing.
wait_for tracker docker run --rm easypeers-test-older --version
docker image rm easypeers-test-older

stack build

echo '-- the image serves on PORT, and is healthy with flags of its own'
docker run --detach --name easypeers-test-port --env PORT=8080 --publish 127.0.0.1:8080:8080 easypeers-tracker
docker run --detach --name easypeers-test-flag --init easypeers-tracker --port 8081
wait_for ready curl --silent http://127.0.0.1:8080/readyz
wait_for 'is healthy' health easypeers-test-port
wait_for 'is healthy' health easypeers-test-flag

echo '-- deploy/compose.yaml, with access tokens and a store'
EASYPEERS_TOKEN_SECRET=$(openssl rand -hex 32)
export EASYPEERS_TOKEN_SECRET EASYPEERS_STORE=/state/documents.db EASYPEERS_NO_STUN=true
stack up --detach --wait tracker prometheus grafana
wait_for 'needs an access token' curl --silent http://127.0.0.1:3000/ice.json
EASYPEERS_TRACKER="ws://tracker:3000/?token=$(stack exec -T tracker /tracker token)"
export EASYPEERS_TRACKER
stack up --detach --wait peer
echo 'hello through the stack' |
  docker run --rm --interactive --network easypeers-test_default --env EASYPEERS_TRACKER easypeers-peer demo
wait_for 'hello through the stack' stack logs peer
wait_for '"job":"easypeers-tracker"' curl --silent 'http://127.0.0.1:9090/api/v1/query?query=easypeers_tracker_connections'

stack exec -T tracker /tracker backup - >"$scratch/copy.db"
stack stop tracker
stack run --rm -T tracker restore - <"$scratch/copy.db"
stack up --detach --wait tracker
unset EASYPEERS_TOKEN_SECRET EASYPEERS_NO_STUN EASYPEERS_TRACKER

# The next project needs the same subnet.
stack down --volumes

echo '-- the profile cluster, with a frozen node and a rolling restart'
EASYPEERS_STORE='' EASYPEERS_NO_STUN=true cluster up --detach --wait redis tracker-1 tracker-2 balancer
member=(--network host easypeers-peer demo --tracker ws://127.0.0.1:3002 --metrics-listen 127.0.0.1:0)
docker run --detach --name easypeers-test-member "${member[@]}"
says() { # TEXT
  echo "$1" | docker run --rm --interactive "${member[@]}"
  wait_for "$1" docker logs easypeers-test-member
}
# Prints a word if the balancer answers twenty requests in a row.
answers() {
  for _ in {1..20}; do curl --silent --fail --max-time 2 --output /dev/null http://127.0.0.1:3002/healthz || return; done
  echo answered
}
says 'hello through the cluster'
cluster pause tracker-1
wait_for answered answers
cluster unpause tracker-1
for node in tracker-1 tracker-2; do
  cluster restart "$node"
  wait_for 'is healthy' health "$(cluster ps --quiet "$node")"
  answers
done
says 'hello after the restart'
docker rm --force easypeers-test-member
cluster down --volumes

echo '-- deploy/server/compose.yaml'
server up --detach --wait
server cp tracker:/state/authority.pem "$scratch/authority.pem"
chmod 644 "$scratch/authority.pem"
peer=(--network host --volume "$scratch:/trust:ro" --env SSL_CERT_FILE=/trust/authority.pem
  easypeers-peer demo --tracker wss://localhost --metrics-listen 127.0.0.1:0)
docker run --detach --name easypeers-test-listener "${peer[@]}"
echo 'hello through the server' | docker run --rm --interactive "${peer[@]}"
wait_for 'hello through the server' docker logs easypeers-test-listener

echo 'ok: containers'
