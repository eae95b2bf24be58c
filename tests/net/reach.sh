#!/usr/bin/env bash
# Whether two peers get a link, for each pair of networks, through a TURN relay or the WebSocket fallback. Needs root. See README.md.
#
#   reach.sh            every pair, native and Chromium, and some with Firefox, one UDP port and coturn
#   reach.sh --small    a few pairs
#   reach.sh PAIR...    these, as in native:https,chromium:symmetric. The first peer waits, and the second one joins.
#
# Peers: native, one-port (native with --udp-port), chromium, firefox. Networks: none, cone, symmetric, tcp, https (see nat.sh).
#
#   --coturn          coturn relays instead of the tracker
#   --fallback        there is no TURN server, and the tracker carries links. Without this option, the fallback is off.
#   --move            the second peer then changes its address, and must not leave the room. Use it with --fallback.
#   --hold SECONDS    each link must last this long. Credentials expire after 600 s, and the last renewal is due at 900 s.
#
# BIN is a folder with `tracker` and `peer`. Without it, debug programs are built. 77: skipped, with the reason.
set -euo pipefail
cd "$(dirname "$0")/../.."

pairs=() server=tracker hold=0 move='' is_small=''
while [ $# -gt 0 ]; do
  case $1 in
    --small) is_small=yes ;;
    --fallback) server=fallback ;;
    --move) move=yes ;;
    --coturn) server=coturn ;;
    --hold) hold=$2 && shift ;;
    *:*,*:*) pairs+=("$1") ;;
    *) echo "unknown option $1; see the head of $0" >&2 && exit 2 ;;
  esac
  shift
done

# shellcheck source=tests/net/lab.sh
. tests/net/lab.sh
# shellcheck source=tests/net/nat.sh
. tests/net/nat.sh
if reason=$(missing ip nft node openssl unshare); then
  echo "tests/net is SKIPPED, nothing was tested: $reason" >&2
  exit 77
fi
[ -d tests/net/node_modules ] || (cd tests/net && npm ci --ignore-scripts --no-audit --no-fund)
# As tests/run.sh has built its programs already, with the features of `it`.
[ -n "${BIN:-}" ] || cargo build --quiet --locked --workspace --features e2e/tools --test it --bin tracker --bin peer
export BIN=${BIN:-${CARGO_TARGET_DIR:-target}/debug}

# Two homes of each kind, named like a-cone and b-cone. Those without a NAT have public addresses.
networks() {
  local side kind number=10 net spaces=({,r}{a,b}-{none,cone,symmetric,tcp,https})
  fresh public "${spaces[@]}"
  internet
  ip -n "$lab-public" addr add 203.0.113.2/24 dev hub
  # Chromium looks up the names of ICE servers with a final dot.
  printf '%s\n' '127.0.0.1 localhost' '203.0.113.1 peers.test peers.test.' '203.0.113.2 coturn.test coturn.test.' >"$work/hosts"
  for side in a b; do
    for kind in none cone symmetric tcp https; do
      number=$((number + 1))
      case $side-$kind in
        a-none) net=192.0.2 ;;
        b-none) net=198.51.100 ;;
        *) net=10.0.$number ;;
      esac
      home "$side-$kind" "203.0.113.$number" "$net" "$kind"
    done
  done
}

certificates() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  "${new[@]}" -subj /CN=authority -keyout "$work/ca.key" -out "$work/ca.pem"
  "${new[@]}" -subj /CN=server -keyout "$work/key.pem" -out "$work/cert.pem" -CA "$work/ca.pem" -CAkey "$work/ca.key" \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:peers.test,DNS:coturn.test
}

listens() { # NAME ADDRESS:PORT
  until ip netns exec "$lab-public" ss -ltn | grep -qF "$2 "; do
    kill -0 "${pid[$1]}" || { cat "$work/$1.log" >&2 && return 1; }
    sleep 0.05
  done
}

serve() { # tracker|coturn|fallback
  local relay=(--turn --turn-ttl 10m --fallback-budget 0)
  stop tracker coturn
  if [ "$1" = fallback ]; then
    # Peers ask a STUN server, as they do by default, but it relays nothing.
    start coturn public turnserver -n --stun-only --no-cli --no-tcp --no-tls --no-dtls --listening-ip=203.0.113.2 \
      --pidfile="$work/coturn.pid" --userdb="$work/coturn.db" --log-file="$work/coturn.out.log" --no-stdout-log
    until ip netns exec "$lab-public" ss -lun | grep -qF '203.0.113.2:3478 '; do sleep 0.05; done
    relay=(--ice-server stun:coturn.test)
  fi
  if [ "$1" = coturn ]; then
    printf secret >"$work/secret"
    grep -vx -e no-tcp -e no-tls -e 'log-file=.*' deploy/coturn/turnserver.conf >"$work/coturn.conf"
    start coturn public turnserver -c "$work/coturn.conf" --static-auth-secret=secret --realm=test \
      --listening-ip=203.0.113.2 --relay-ip=203.0.113.2 --allowed-peer-ip=203.0.113.2 --tls-listening-port=443 \
      --cert="$work/cert.pem" --pkey="$work/key.pem" --pidfile="$work/coturn.pid" --userdb="$work/coturn.db" \
      --log-file="$work/coturn.out.log" --no-stdout-log
    listens coturn 203.0.113.2:443
    relay=(--fallback-budget 0 --turn-ttl 10m --turn-secret-file "$work/secret" --ice-server
      'stun:coturn.test,turn:coturn.test,turn:coturn.test?transport=tcp,turns:coturn.test:443?transport=tcp')
  fi
  start tracker public "$BIN/tracker" --listen 203.0.113.1:443 --tls-cert "$work/cert.pem" --tls-key "$work/key.pem" \
    "${relay[@]}"
  listens tracker 203.0.113.1:443
}

status=0
try() { # tracker|coturn|fallback PAIR...
  serve "$1"
  echo "## Relay: $1"
  HOLD=$hold MOVE=$move SERVER=$1 node tests/net/reach.mjs "${@:2}" || status=1
}

networks
certificates 2>"$work/openssl.log" || { cat "$work/openssl.log" >&2 && exit 1; }
if [ -n "$is_small" ]; then
  try "$server" native:https,native:symmetric one-port:cone,native:tcp chromium:https,native:tcp
  move=yes try fallback native:https,chromium:https native:none,chromium:none
elif [ ${#pairs[@]} -gt 0 ]; then
  try "$server" "${pairs[@]}"
else
  try "$server" {native,chromium}:{none,cone,symmetric,tcp,https},{native,chromium}:{none,cone,symmetric,tcp,https} \
    one-port:{none,cone},native:{symmetric,https} firefox:{symmetric,tcp,https},native:https
  [ "$server" = coturn ] || try coturn {native,chromium}:{symmetric,tcp,https},native:{none,https}
  move=yes try fallback {native,chromium}:{none,symmetric,https},{native,chromium}:{none,symmetric,https} firefox:https,native:https
fi
exit "$status"
