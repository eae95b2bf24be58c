# shellcheck shell=bash
# Network namespaces and the programs in them. To be sourced. Everything is named after this process, so that
# several runs do not meet, and ends with it.

export lab=ep$$ work
work=$(mktemp -d)
declare -A pid out

# Why this machine cannot do it: prints the reason and succeeds.
missing() {
  [ "$(id -u)" -eq 0 ] || { echo 'only root may make network namespaces'; return; }
  for program in "$@"; do
    command -v "$program" >/dev/null || { echo "$program is not installed"; return; }
  done
  [ -c /dev/net/tun ] || { echo 'there is no /dev/net/tun'; return; }
  ip netns add "$lab-try" 2>/dev/null || { echo 'network namespaces cannot be made here'; return; }
  ip netns del "$lab-try"
  return 1
}

# start NAME NAMESPACE COMMAND...: runs a command in a namespace, under a name for the functions below.
start() {
  local name=$1 space=$2 fd
  shift 2
  rm -f "$work/$name.out"
  mkfifo "$work/$name.out"
  RUST_BACKTRACE=0 ip netns exec "$lab-$space" "$@" >"$work/$name.out" 2>"$work/$name.log" &
  pid[$name]=$!
  exec {fd}<"$work/$name.out"
  out[$name]=$fd
}

# hear NAME: waits for the next line that it prints, and puts it into `heard`. Fails when it ends without one, and after
# longer than anything here takes.
# shellcheck disable=SC2034  # read by who called it
hear() {
  heard=null
  read -r -t 900 -u "${out[$1]}" heard || { tail -n 5 "$work/$1.log" >&2; heard=null; return 1; }
}

# stop NAME...
stop() {
  local name fd
  for name in "$@"; do
    [ -n "${pid[$name]:-}" ] || continue
    kill -KILL "${pid[$name]}" 2>/dev/null || true
    wait "${pid[$name]}" 2>/dev/null || true
    fd=${out[$name]}
    exec {fd}<&-
    unset "pid[$name]" "out[$name]"
  done
}

# fresh NAME...: ends what runs, and makes these namespaces instead of those that there are.
fresh() {
  local space
  stop "${!pid[@]}"
  for space in $(ip netns list | awk '{ print $1 }' | grep "^$lab-"); do
    # Browsers that a killed program left.
    ip netns pids "$space" | xargs --no-run-if-empty kill -KILL 2>/dev/null || true
    ip netns del "$space"
  done
  for space in "$@"; do
    ip netns add "$lab-$space"
    ip -n "$lab-$space" link set lo up
  done
}

trap 'fresh; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# cable A B RTT_MS LOSS_PERCENT MBIT QUEUE_MS SEED [OPTION...]: connects the namespaces A (10.77.0.1) and B (10.77.0.2), each the
# other's default route, without which Chromium finds no address of its own.
cable() {
  stop cable
  start cable wan "${bin:?}/wan" left right --delay-ms "$(awk "BEGIN { print $3 / 2 }")" --loss "$4" --mbit "$5" \
    --queue-ms "$6" --seed "$7" "${@:8}"
  hear cable
  plug left "$1" 10.77.0.1 10.77.0.2
  plug right "$2" 10.77.0.2 10.77.0.1
}

plug() { # DEVICE NAMESPACE ADDRESS GATEWAY
  ip -n "$lab-wan" link set "$1" netns "$lab-$2"
  # An IPv6 address would appear a second later, and Chromium then ends its requests with ERR_NETWORK_CHANGED.
  ip -n "$lab-$2" link set "$1" addrgenmode none 2>/dev/null || true
  # A long queue in the device: only the cable's own queue may drop.
  ip -n "$lab-$2" link set "$1" mtu 1500 txqueuelen 20000 up
  ip -n "$lab-$2" addr add "$3/24" dev "$1"
  ip -n "$lab-$2" route add default via "$4"
}
