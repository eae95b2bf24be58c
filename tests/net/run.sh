#!/usr/bin/env bash
# Peers on networks that are slow, lossy, behind NATs or interrupted, all on this machine. Needs root. See README.md.
#
#   run.sh            everything; takes more than an hour
#   run.sh --small    a little of everything, with small messages, in about 2 minutes
#
# Any of these runs only the cells that it names, and prints them. Each takes a list, with commas:
#
#   --rtt MS --loss PERCENT --queue MS --mode join,direct,broadcast,small,latency,tcp,libdatachannel
#   --nat cone-cone,cone-symmetric,none-cone --server stun,turn
#   --event nothing,silence,move
#
# To all of them: --small, --from and --to native|chromium, --mbit N (default 1000, and 100 from 150 ms on), --seed N.
# Fails if a message does not arrive, or if, without --small, joining takes too many round trips. 77: skipped, with the reason.
set -euo pipefail
cd "$(dirname "$0")/../.."

what=all small='' from=native to=native mbit='' seed=$RANDOM
rtts=50 losses=0 queues=50 modes=join,direct,broadcast,small,latency pairs='' servers=stun,turn events=''
while [ $# -gt 0 ]; do
  case $1 in
    --small) small=yes && shift && continue ;;
    --rtt) what=links rtts=$2 ;;
    --loss) what=links losses=$2 ;;
    --queue) what=links queues=$2 ;;
    --mode) what=links modes=$2 ;;
    --nat) what=nats pairs=$2 ;;
    --server) servers=$2 ;;
    --event) what=events events=$2 ;;
    --from) from=$2 ;;
    --to) to=$2 ;;
    --mbit) mbit=$2 ;;
    --seed) seed=$2 ;;
    *) echo "unknown option $1; see the head of $0" >&2 && exit 2 ;;
  esac
  shift 2
done

# shellcheck source=tests/net/lab.sh
. tests/net/lab.sh
# shellcheck source=tests/net/nat.sh
. tests/net/nat.sh
if reason=$(missing ip nft node turnserver); then
  echo "tests/net is SKIPPED, nothing was tested: $reason" >&2
  exit 77
fi
[ -d tests/net/node_modules ] || (cd tests/net && npm ci --ignore-scripts --no-audit --no-fund)

profile=release build=(--release)
# As tests/run.sh has built its programs already, with the features of `it`.
[ -z "$small" ] || profile=debug build=(--test it)
cargo build --quiet --locked --workspace --features e2e/tools "${build[@]}" --bin tracker --bin wan --bin probe
bin=${CARGO_TARGET_DIR:-target}/$profile
results=$work/results

# What is sent in each mode: kind, number, bytes. Kinds are those of probe.rs.
declare -A messages=(
  [join]='broadcast 0 12'
  [hello]='direct 1 200'
  [direct]="direct 24 $((1 << 20))"
  [broadcast]="broadcast 16 $((1 << 20))"
  [small]='broadcast 2000 200'
  [latency]='beside 200 200'
)
[ -z "$small" ] || messages+=([direct]='direct 8 200000' [broadcast]='broadcast 4 200000' [small]='broadcast 50 200')

# serve NAMESPACE ADDRESS [OPTION...]: starts the tracker there.
serve() {
  tracker=ws://$2:3000
  stop tracker
  start tracker "$1" "$bin/tracker" --listen "$2:3000" --fallback-budget 0 "${@:3}"
  until ip netns exec "$lab-$1" ss -ltn | grep -q ':3000 '; do sleep 0.05; done
}

peer() { # NAME NAMESPACE native|chromium ARGUMENT...
  case $3 in
    native) start "$1" "$2" "$bin/probe" "${@:4}" ;;
    chromium) start "$1" "$2" node tests/net/chromium.mjs "${@:4}" ;;
  esac
}

record() { # TABLE ROW COLUMN MODE COUNT BYTES REST
  printf '{"table":"%s","row":"%s","column":"%s","mode":"%s","count":%s,"bytes":%s,%s}\n' "$@" | tee -a "$results" >&2
}

# measure TABLE ROW COLUMN MODE [COMMAND...]: the peer in b sends to the one in a, which was there first. The command
# runs while messages are under way.
measure() {
  local mode=$4 joined sent=null received=null plan
  read -ra plan <<<"${messages[$mode]}"
  plan+=("$tracker" "$RANDOM")
  peer receiver a "$to" receive "${plan[@]}"
  hear receiver
  peer sender b "$from" send "${plan[@]}"
  hear sender || true
  joined=$heard
  if [ "$joined" != null ]; then
    "${@:5}"
    hear sender || true
    sent=$heard
    kill -TERM "${pid[receiver]}"
    hear receiver || true
    received=$heard
  fi
  stop sender receiver
  record "$1" "$2" "$3" "$mode" "${plan[1]}" "${plan[2]}" \
    "\"joined\":$joined,\"sent\":$sent,\"received\":$received"
}

# reference TABLE ROW tcp|libdatachannel: 24 MiB from b to a by another stack.
reference() {
  start receiver a node tests/net/reference.mjs "$3" receive 10.77.0.1
  hear receiver
  start sender b timeout 60 node tests/net/reference.mjs "$3" send 10.77.0.1
  hear sender || true
  stop sender receiver
  record "$1" "$2" "$3" reference 24 $((1 << 20)) "\"sent\":$heard"
}

# links TABLE RTTS LOSSES QUEUES MODES: every mode over every link.
links() {
  local rtt loss queue mode rate row
  fresh wan a b
  for rtt in ${2//,/ }; do
    for loss in ${3//,/ }; do
      for queue in ${4//,/ }; do
        rate=${mbit:-$((rtt < 150 ? 1000 : 100))}
        row="$rtt ms, $loss %, $rate Mbit/s, $queue ms"
        cable a b "$rtt" "$loss" "$rate" "$queue" "$seed"
        serve a 10.77.0.1
        for mode in ${5//,/ }; do
          case $mode in
            tcp | libdatachannel) reference "$1" "$row" "$mode" ;;
            *) measure "$1" "$row" "$mode" "$mode" ;;
          esac
        done
      done
    done
  done
}

# nats PAIRS SERVERS: whether peers behind such routers meet, and a message arrives.
nats() {
  local pair server
  for pair in ${1//,/ }; do
    for server in ${2//,/ }; do
      routers "${pair%-*}" "${pair#*-}"
      relay
      local ice=(--ice-server stun:203.0.113.1:3478)
      [ "$server" = stun ] || ice+=(--ice-server turn:203.0.113.1:3478 --turn-secret-file "$work/secret")
      serve public 203.0.113.1 "${ice[@]}"
      measure 'Behind NATs: join' "$pair" "${server^^}, $from to $to" hello
    done
  done
}

# events EVENTS: direct messages while something happens to the path.
events() {
  local event
  for event in ${1//,/ }; do
    fresh wan a b
    cable a b 50 0 "${mbit:-1000}" 50 "$seed"
    serve a 10.77.0.1
    measure 'Direct messages while something happens to the path' "$event" "$from to $to" direct "$event"
  done
}

nothing() { true; }

silence() { # Nothing passes for 10 s, and nobody is told.
  local space
  sleep 1
  for space in a b; do
    ip netns exec "$lab-$space" nft -f - <<'RULES'
table inet silence {
  chain arrivals { type filter hook input priority 0; iifname != "lo" drop; }
}
RULES
  done
  sleep 10
  for space in a b; do ip netns exec "$lab-$space" nft delete table inet silence; done
}

move() { # The sender gets another address, as in another Wi-Fi.
  sleep 1
  ip -n "$lab-b" addr del 10.77.0.2/24 dev right
  ip -n "$lab-b" addr add 10.77.0.3/24 dev right
  ip -n "$lab-b" route replace default via 10.77.0.1
}

# Everything. With STUN alone, a symmetric NAT meets only those that it can reach.
everything() {
  local all=none-none,none-cone,none-symmetric,cone-none,cone-cone,symmetric-none
  local ends
  links 'Native peers' 1,50,150 0,0.1,1 50 join,direct,broadcast,small,latency,tcp,libdatachannel
  links 'Queues of other lengths' 50,150 0 20,50,100 direct,tcp,libdatachannel
  nats "$all" stun,turn
  nats cone-symmetric,symmetric-cone,symmetric-symmetric turn
  events nothing,silence,move
  for ends in 'chromium native' 'native chromium'; do
    read -r from to <<<"$ends"
    links "$from to $to" 1,50,150 0 50 join,direct,broadcast,small
    links "$from to $to" 50 0.1,1 50 join,direct,broadcast,small
    nats "$all" stun
    nats cone-cone,cone-symmetric,symmetric-symmetric turn
  done
}

# What holds on every machine: nothing here depends on how fast it is.
a_little() {
  links 'Native peers' 1 0 50 join,direct,broadcast,small
  links 'Native peers' 50 1 50 direct,small
  links 'Native peers' 300 0 50 join
  nats cone-cone stun
  nats symmetric-symmetric turn
  # Slow enough that most is still to come when the address changes.
  mbit=4 events move
  from=chromium links 'Chromium to native' 50 0 50 direct,small
  to=chromium links 'Native to Chromium' 50 0 50 direct,small
}

echo "seed $seed" >&2
case $what in
  links) links "$from to $to" "$rtts" "$losses" "$queues" "$modes" ;;
  nats) nats "$pairs" "$servers" ;;
  events) events "$events" ;;
  all)
    if [ -n "$small" ]; then
      a_little
    else
      everything
    fi
    ;;
esac
node tests/net/table.mjs "$results" ${small:+--untimed}
