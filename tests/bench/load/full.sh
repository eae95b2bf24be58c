#!/usr/bin/env bash
# What new clients cost a tracker that is full: 5,000 sockets, each of another address behind a TCP
# proxy, where a TLS handshake would come next. TRACKER names another binary than the release build.
set -euo pipefail
cd "$(dirname "$0")/../../.."

tracker=${TRACKER:-target/release/tracker}
[[ -n ${TRACKER:-} ]] || cargo build --quiet --release --package tracker
out=$(mktemp -d)
touch "$out/says"
trap 'kill $(jobs -p) 2>/dev/null || true; rm -r "$out"' EXIT

"$tracker" --listen 127.0.0.1:0 --max-connections 1 --tls-self-signed "$out/authority.pem" \
  --proxy-protocol --trusted-proxy 127.0.0.0/8 >"$out/says" 2>"$out/log" &
pid=$!
until grep -q '^websocket' "$out/says"; do sleep 0.1; done
url=$(sed -n 's/^page  *//p' "$out/says")
port=${url##*:}
port=${port%/}

ask() { curl --silent --insecure --http1.1 --haproxy-protocol "$@"; }
# process_cpu_seconds_total has whole seconds only. The kernel counts in hundredths.
cpu_ms() { awk '{ print 10 * ($14 + $15) }' "/proc/$pid/stat"; }
metric() { ask "${url}metrics" | sed -n "s/^$1 //p"; }

# The one connection that it may have. curl answers no pings, which is noticed after 90 seconds.
ask --no-buffer --header 'Connection: Upgrade' --header 'Upgrade: websocket' \
  --header 'Sec-WebSocket-Version: 13' --header 'Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==' \
  "$url" >/dev/null &
until [[ $(metric easypeers_tracker_connections) == 1 ]]; do sleep 0.1; done

before=$(cpu_ms)
for number in {1..5000}; do
  exec 3<>"/dev/tcp/127.0.0.1/$port"
  printf 'PROXY TCP4 198.51.%d.%d 192.0.2.1 5000 443\r\n' $((number / 250)) $((number % 250)) >&3
  exec 3>&-
done
# The last of them may still wait to be accepted.
refused=$(metric easypeers_tracker_sockets_refused_total)
echo "5,000 sockets, $refused refused: $(($(cpu_ms) - before)) ms of CPU time"
