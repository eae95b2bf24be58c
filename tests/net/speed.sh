#!/usr/bin/env bash
# How fast native peers move large data, next to the kernel's TCP with BBR on the same path. Needs root. See README.md.
#
#   speed.sh [--mb N] [--mbit N] [--seed N] [--no-quic] [ROW...]    these rows, or all of them in about 9 minutes
#   speed.sh --write                                                all rows, into docs/internals/measurements/network.md
#   speed.sh --small                                                only whether QUIC works through NATs and TURN
#
#   RTT-LOSS           TCP, a file and direct messages, at a round trip in ms and a loss in percent. `1-0` is a LAN
#   RTT-LOSS-bursts    the same, with packets lost for 10 ms at a time
#   beside-RTT-LOSS    small messages while a file fills the path
#   cubic-QUEUE        what a TCP flow with Cubic keeps while a file is sent, with a queue of so many ms
#   wormhole           `peer send` next to magic-wormhole
#   narrow             `peer send` of 500 KB at 64 kbit/s with a queue of 1 s, next to TCP
#   moved              `peer send` waits for 35 s, its address changes, and then a receiver comes
#   stun, turn         direct messages between two cone NATs, and between two symmetric ones
#
# Fails if something does not arrive, or QUIC did not carry it. A figure that misses its target is printed in bold.
# BIN is a folder with the programs. Without it, cargo builds them. 77: skipped, with the reason.
set -euo pipefail
cd "$(dirname "$0")/../.."

rows=() options=() document=() mb=100 mbit='' seed=$RANDOM profile=release build=(--release)
while [ $# -gt 0 ]; do
  case $1 in
    # As tests/run.sh has built its programs already, with the features of `it`.
    --small) rows=(stun turn) mb=8 profile=debug build=(--test it) ;;
    --write) document=(docs/internals/measurements/network.md) ;;
    --no-quic) options=(--no-quic) ;;
    --mb) mb=$2 && shift ;;
    --mbit) mbit=$2 && shift ;;
    --seed) seed=$2 && shift ;;
    [0-9]*-[0-9]* | beside-[0-9]*-[0-9]* | cubic-[0-9]* | wormhole | narrow | moved | stun | turn) rows+=("$1") ;;
    *) echo "unknown option or row $1; see the head of $0" >&2 && exit 2 ;;
  esac
  shift
done
[ ${#rows[@]} -gt 0 ] ||
  rows=(1-0 {50,150}-{0,0.1,1} {50,150}-1-bursts beside-{50,150}-{0,1} cubic-{20,50,200} wormhole narrow moved)

# A file ends with an fsync, and no disk is measured here.
export TMPDIR=/dev/shm
# shellcheck source=tests/net/lab.sh
. tests/net/lab.sh
# shellcheck source=tests/net/nat.sh
. tests/net/nat.sh
needed=(ip node)
[[ ${rows[*]} != *stun* && ${rows[*]} != *turn* ]] || needed+=(nft turnserver)
if reason=$(missing "${needed[@]}"); then
  echo "tests/net/speed.sh is SKIPPED, nothing was tested: $reason" >&2
  exit 77
fi

[ -n "${BIN:-}" ] || cargo build --quiet --locked --workspace --features e2e/tools "${build[@]}" --bin tracker --bin peer --bin wan --bin probe
bin=$(realpath "${BIN:-${CARGO_TARGET_DIR:-target}/$profile}")

make_file() { # BYTES
  bytes=$1
  head -c "$bytes" /dev/urandom >"$work/file"
}

record() { # COLUMN FIELDS
  printf '{"row":"%s","path":"%s","column":"%s",%s}\n' "$row" "$path" "$1" "$2" | tee -a "$work/results" >&2
}

listens() { # NAMESPACE PORT
  for _ in $(seq 600); do
    if ip netns exec "$lab-$1" ss -ltn | grep -q ":$2 "; then return; fi
    sleep 0.05
  done
  echo "nothing listens on port $2" >&2 && return 1
}

serve() { # NAMESPACE ADDRESS [OPTION...]
  tracker=ws://$2:3000
  start tracker "$1" "$bin/tracker" --listen "$2:3000" --fallback-budget 0 "${@:3}"
  listens "$1" 3000
}

# connect RTT LOSS MBIT QUEUE [OPTION...]: new namespaces a and b with such a cable, and a tracker in a.
connect() {
  path="$1 ms, $2 %${5:+ in bursts}, $3 Mbit/s"
  fresh wan a b
  cable a b "$1" "$2" "$3" "$4" "$seed" "${@:5}"
  serve a 10.77.0.1
}

# tcp COLUMN CONTROL BYTES: one connection from b to a with this congestion control.
tcp() {
  ip -n "$lab-b" route replace 10.77.0.1/32 dev right congctl "$2"
  start tcp-receiver a node tests/net/reference.mjs tcp receive 10.77.0.1 "$3"
  hear tcp-receiver
  start tcp-sender b timeout 120 node tests/net/reference.mjs tcp send 10.77.0.1 "$3"
  hear tcp-sender || true
  stop tcp-sender tcp-receiver
  record "$1" "\"bytes\":$3,\"sent\":$heard"
}

empty_folder() { rm -rf "$work/in" && mkdir "$work/in"; }
is_whole() { if cmp -s "$work/file" "$work/in/file"; then echo true; else echo false; fi; }

# begin KIND COUNT BYTES: starts two probes, and waits for their link.
begin() {
  local plan=("$@" "$tracker" "$RANDOM" "${options[@]}")
  empty_folder
  start receiver a "$bin/probe" receive "${plan[@]}" --file "$work/in"
  hear receiver
  start sender b "$bin/probe" send "${plan[@]}" --file "$work/file"
  hear sender
}

# peers KIND COUNT BYTES: b sends to a.
peers() {
  local sent cpu whole=true
  begin "$@"
  hear sender || true
  sent=$heard
  cpu=$(awk -v hz="$(getconf CLK_TCK)" '{ ticks += $14 + $15 } END { print ticks / hz }' \
    "/proc/${pid[sender]}/stat" "/proc/${pid[receiver]}/stat")
  kill -TERM "${pid[receiver]}"
  hear receiver || true
  stop sender receiver
  [ "$1" != file ] || whole=$(is_whole)
  record "$1" "\"count\":$2,\"bytes\":$3,\"cpu\":$cpu,\"whole\":$whole,\"sent\":$sent,\"received\":$heard"
}

# timed COLUMN COMMAND...: runs the command of a receiver in a, while its sender waits.
timed() {
  local start=$EPOCHREALTIME
  empty_folder
  ip netns exec "$lab-a" env -C "$work/in" timeout 120 "${@:2}" >"$work/timed.log" 2>&1 </dev/null || tail -n 5 "$work/timed.log" >&2
  record "$1" "\"bytes\":$bytes,\"seconds\":$(awk "BEGIN { print $EPOCHREALTIME - $start }"),\"whole\":$(is_whole)"
  stop sender
}

wormholes() {
  local wormhole=(wormhole --relay-url ws://10.77.0.1:4100/v1 --transit-helper tcp:10.77.0.1:4101)
  local twistd=(env -C "$work" twistd3 --nodaemon --pidfile= --logfile=/dev/null)
  if ! command -v wormhole >/dev/null || [ "$(twistd3 --help | grep -cE '^ +(wormhole-mailbox|transitrelay) ')" -ne 2 ]; then
    echo 'wormhole is SKIPPED: install magic-wormhole, python3-magic-wormhole-mailbox-server and magic-wormhole-transit-relay' >&2
    return
  fi
  connect 50 1 "${mbit:-1000}" 50
  ip -n "$lab-b" route replace 10.77.0.1/32 dev right congctl bbr
  start mailbox a "${twistd[@]}" wormhole-mailbox --port tcp:4100 --channel-db :memory:
  start relay a "${twistd[@]}" transitrelay --port tcp:4101
  listens a 4100
  listens a 4101
  start sender b "${wormhole[@]}" send --hide-progress --code 7-test-code "$work/file"
  until grep -qs 'code is' "$work/sender.log"; do kill -0 "${pid[sender]}" && sleep 0.05; done
  timed wormhole "${wormhole[@]}" receive --hide-progress --accept-file 7-test-code
  offer_file
  receive_file peer
}

offer_file() {
  start sender b "$bin/peer" send --json --tracker "$tracker" --no-stun "${options[@]}" "$work/file"
  hear sender
}

receive_file() { # COLUMN
  timed "$1" "$bin/peer" receive --tracker "$tracker" --no-stun "$(node -p 'JSON.parse(process.argv[1]).code' "$heard")"
}

nats() { # KIND [OPTION...]
  path="$1 NATs, ${row^^}"
  routers "$1" "$1"
  relay
  serve public 203.0.113.1 --ice-server stun:203.0.113.1:3478 "${@:2}"
  peers direct $((bytes >> 20)) $((1 << 20))
}

echo "seed $seed" >&2
for row in "${rows[@]}"; do
  IFS=- read -r first second third <<<"$row"
  make_file $((mb * 1000000))
  case $first in
    narrow)
      make_file 500000
      connect 50 0 0.064 1000
      tcp narrow-tcp cubic "$bytes"
      offer_file
      receive_file narrow
      ;;
    moved)
      make_file 1000
      connect 50 0 100 50
      offer_file
      sleep 35
      ip -n "$lab-b" addr del 10.77.0.2/24 dev right
      ip -n "$lab-b" addr add 10.77.0.3/24 dev right
      ip -n "$lab-b" route replace default via 10.77.0.1
      receive_file moved
      ;;
    stun) nats cone ;;
    turn) nats symmetric --ice-server turn:203.0.113.1:3478 --turn-secret-file "$work/secret" ;;
    wormhole) wormholes ;;
    beside)
      # Slow enough that the file outlasts the messages.
      connect "$second" "$third" "${mbit:-50}" 50
      peers beside-file 200 200
      ;;
    cubic)
      connect 50 0 20 "$second"
      path+=", queue of $second ms"
      begin file 1 "$bytes"
      # The file has the path to itself at first.
      sleep 2
      tcp cubic cubic 16000000
      ;;
    *)
      connect "$first" "$second" "${mbit:-$((first < 150 ? 1000 : 100))}" 50 ${third:+--burst-ms 10}
      tcp tcp bbr "$bytes"
      peers file 1 "$bytes"
      peers direct $((bytes >> 20)) $((1 << 20))
      ;;
  esac
done
node tests/net/speed.mjs "$work/results" "${document[@]}"
