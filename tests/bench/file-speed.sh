#!/usr/bin/env bash
# Times `peer send` and `peer receive` on loopback: folders of small files next to magic-wormhole, and a pipe next to a file.
#
#   bash tests/bench/file-speed.sh [ROW...]     a row is a number of files, or `pipe`. Default: 10000 100000 pipe
#
# RUNS (3) is the number of runs, whose median counts. PROGRAMS (target/release) has the programs. A folder's files have 1 to 4,096 random
# bytes, and a hundred share a subfolder. Everything is in TMPDIR. WORMHOLE_UP_TO (10000) is the most files that magic-wormhole gets. It needs
# the Debian packages magic-wormhole, python3-magic-wormhole-mailbox-server and magic-wormhole-transit-relay. Its servers run here.
set -euo pipefail
cd "$(dirname "$0")/../.."
programs=$(realpath "${PROGRAMS:-target/release}") runs=${RUNS:-3} megabytes=${MEGABYTES:-500}
[ $# -gt 0 ] || set -- 10000 100000 pipe
scratch=$(mktemp -d)
started=()
trap 'kill "${started[@]}" 2>/dev/null || true; rm -rf "$scratch"' EXIT
cd "$scratch"

first() { # PATTERN FILE PID
  until grep -osE -m 1 "$1" "$2"; do
    kill -0 "$3" 2>/dev/null || { cat "$2" >&2 && return 1; }
    sleep 0.01
  done
}

# Sets `port`.
twisted() {
  twistd3 --nodaemon --pidfile= "$@" --port tcp:0:interface=127.0.0.1 >"$1.log" 2>&1 &
  started+=($!)
  port=$(first 'starting on [0-9]+' "$1.log" $!)
  port=${port##* }
}

"$programs/tracker" --listen 127.0.0.1:0 --no-stun >tracker.log 2>&1 &
started+=($!)
tracker=ws://$(first '127\.0\.0\.1:[1-9][0-9]*' tracker.log $!)
twisted wormhole-mailbox --channel-db :memory:
mailbox=ws://127.0.0.1:$port/v1
twisted transitrelay
# shellcheck disable=SC2034 # For eval.
wormhole=(wormhole --relay-url "$mailbox" --transit-helper "tcp:127.0.0.1:$port")
# shellcheck disable=SC2034 # For eval.
peer=("$programs/peer" --tracker "$tracker" --bind 127.0.0.1 --no-stun)

# timed NAME SENDER RECEIVER: the two are commands for eval, and the receiver has $code. Adds a line to NAME.times: the seconds from the
# start of the sender, and from the start of the receiver, to the receiver's exit.
timed() {
  local start ready code sender
  mkdir "in-$((++folders))"
  ln -sfn "in-$folders" in
  : >sender.log
  sync --file-system .
  start=$EPOCHREALTIME
  eval "$2 >sender.log 2>&1 &"
  sender=$!
  started+=("$sender")
  # shellcheck disable=SC2034 # The receiver's command has it.
  code=$(first '\b[0-9]+(-[a-z]+){2,3}' sender.log "$sender")
  ready=$EPOCHREALTIME
  (cd in && eval "$3") >receiver.log 2>&1 </dev/null || { tail receiver.log >&2 && return 1; }
  awk "BEGIN { print $EPOCHREALTIME - $start, $EPOCHREALTIME - $ready }" >>"$1.times"
  wait "$sender"
}
folders=0

median() { # NAME COLUMN
  cut -d ' ' -f "$2" "$1.times" | sort -n | awk '{ all[NR] = $1 } END { printf "%.2f", all[int((NR + 1) / 2)] }'
}

report() { echo "| $2 | $(median "$1" 1) | $(median "$1" 2) |"; }

# shellcheck disable=SC2016 # For eval.
small_files() {
  python3 -c 'import os, random, sys
random.seed(1)
for at in range(int(sys.argv[1])):
    os.makedirs(f"{sys.argv[1]}/{at // 100}", exist_ok=True)
    with open(f"{sys.argv[1]}/{at // 100}/{at}.dat", "wb") as file:
        file.write(random.randbytes(random.randint(1, 4096)))' "$1"
  for _ in $(seq "$runs"); do
    timed "peer-$1" '"${peer[@]}" send '"$1" '"${peer[@]}" receive "$code"'
    diff -r "$1" "in/$1"
    [ "$1" -le "${WORMHOLE_UP_TO:-10000}" ] || continue
    timed "wormhole-$1" '"${wormhole[@]}" send --hide-progress '"$1" '"${wormhole[@]}" receive --hide-progress --accept-file "$code"'
    diff -r "$1" "in/$1"
  done
  report "peer-$1" "\`peer\`, $1 files"
  [ ! -e "wormhole-$1.times" ] || report "wormhole-$1" "\`wormhole\`, $1 files"
}

# shellcheck disable=SC2016
pipe() {
  head -c "${megabytes}MB" /dev/urandom >large
  for _ in $(seq "$runs"); do
    timed file '"${peer[@]}" send large' '"${peer[@]}" receive "$code"'
    cmp large in/large && rm in/large
    timed pipe 'cat large | "${peer[@]}" send -' '"${peer[@]}" receive "$code" --stdout | cat >large && sync large'
    cmp large in/large && rm in/large
  done
  report file "\`peer\`, a file of $megabytes MB"
  report pipe "the same through \`cat\` at both ends, then synced"
}

echo "| seconds until the receiver's exit | from the sender's start | from the receiver's start |"
echo '| --- | --- | --- |'
for row; do
  if [ "$row" = pipe ]; then pipe; else small_files "$row"; fi
done
