#!/usr/bin/env bash
# Records what the programs of a release write and answer, into the folder that is named after its commit. That folder must already have
# the input: tracker.toml with the keys that the release added, and a site. It needs redis-server and the npm packages of tests/browser.
#
#   bash make.sh FOLDER_WITH_TRACKER_AND_PEER COMMIT
set -euo pipefail
PATH=$(realpath "$1"):$PATH
release=$2
cd "$(dirname "$0")/$release"
scratch=$(mktemp -d)
trap 'jobs -p | xargs -r kill 2>/dev/null || true; wait; rm -r "$scratch"' EXIT

# Commands, flags and variables, one on each line.
names() { grep -oE '^  [a-z][a-z-]+  |^ +(-[a-zA-Z], )?--[a-z-]+|env: [A-Z_]+' | sed 's/env: //' | tr -s ' ,' '\n' | sed '/^$/d'; }
tracker --help | names | sort -u >tracker-names.txt
for command in token backup restore; do tracker "$command" --help | names | sort -u >"tracker-$command-names.txt"; done
peer --help | names | grep -vxE 'peer|echo' | sort -u >peer-names.txt
tracker example-config >example.toml
tracker check-config --config tracker.toml --listen 127.0.0.1:0 >settings.txt

# Starts a tracker, and sets `url`.
start() { # NAME FLAG...
  tracker --listen 127.0.0.1:0 --admin-listen "unix:$scratch/$1.admin" "${@:2}" >"$scratch/$1" &
  until url=$(grep -om1 'http://127[0-9.:]*' "$scratch/$1"); do sleep 0.1; done
}
admin_list() { curl -s --unix-socket "$scratch/$1.admin" "http://localhost/$2" >"$2.json"; }
routes() {
  for path in "$@"; do curl -s -o /dev/null -w "$path %{http_code} %{content_type}\n" "$url$path"; done | sed 's/ $//'
}
series() { curl -s "$1/metrics" | grep -v '^# HELP' | sed -E '/^#/!s/ [^ ]+$//' | grep -vE '_(info|bucket)\{' | sort -u; }

start plain
paths=(/ /easypeers.{js,mjs,wasm,d.ts} /easypeers-media.mjs /favicon.ico /ice.json "/scrape?info_hash=aaaaaaaaaaaaaaaaaaaa"
  "/easypeers/scrape.json?info_hash=$(printf 'a%.0s' {1..40})" /stats /stats.json "/stats.json?history" /healthz /readyz /metrics /check
  /peerjs/id /peerjs/peers)
routes "${paths[@]}" >routes.txt
curl -s "$url/stats.json?history" >stats.json
series "$url" >tracker-metrics.txt

peer --tracker "${url/http/ws}" --bind 127.0.0.1 --no-stun --json --metrics-listen 127.0.0.1:0 --stay </dev/null >"$scratch/peer" 2>&1 &
until grep -q '"ready"' "$scratch/peer" && url=$(grep -om1 'http://127[0-9.:]*' "$scratch/peer"); do sleep 0.1; done
series "$url" >peer-metrics.txt

start denying --deny-origin https://denied.example
curl -s -o /dev/null -H 'Origin: https://denied.example' "$url/ice.json"
for list in addresses origins refusals; do admin_list denying "$list"; done

TRACKER_BIN=$(command -v tracker) node ../record-store.mjs "$release" "$scratch/documents.db" keys.txt
cp "$scratch/documents.db" .
start site --site site --store "$scratch/documents.db"
routes "${paths[@]}" /index.html /rooms/kitchen /easypeers/ >site-routes.txt
series "$url" | grep _store_ >store-metrics.txt
admin_list site documents

redis-server --port 0 --save '' --unixsocket "$scratch/redis" >/dev/null &
nodes=()
for node in first second; do
  start "$node" --cluster-url "unix://$scratch/redis"
  nodes+=("${url/http/ws}")
done
for url in "${nodes[@]}"; do
  until grep -q '_cluster_nodes 2' <(curl -s "${url/ws/http}/metrics"); do sleep 0.1; done
done
node ../record-cluster.mjs "$scratch/redis" "${nodes[@]}" >cluster.txt
