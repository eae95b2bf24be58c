#!/usr/bin/env bash
# Moves one file from `peer send` to `peer receive` on loopback, and prints the peak memory and the CPU time of each.
#
#   bash tests/bench/file-memory.sh [MEGABYTES [FOLDER]]     default: 5000, with the programs in target/release
#
# The file that is sent is sparse. The one that arrives needs its room in TMPDIR.
set -euo pipefail
cd "$(dirname "$0")/../.."
megabytes=${1:-5000} programs=${2:-target/release}
scratch=$(mktemp -d)
started=()
trap 'kill "${started[@]}" 2>/dev/null || true; rm -rf "$scratch"' EXIT

first() { # PATTERN FILE PID
  until grep -osE -m 1 "$1" "$2"; do
    kill -0 "$3" 2>/dev/null || { cat "$2" >&2 && return 1; }
    sleep 0.1
  done
}

# Becomes the parent of a peer, and reports what that has used.
measured() {
  exec python3 -c 'import resource, signal, subprocess, sys
peer = subprocess.Popen(sys.argv[1:])
signal.signal(signal.SIGTERM, lambda *_: peer.terminate())
status, used = peer.wait(), resource.getrusage(resource.RUSAGE_CHILDREN)
print(f"{sys.argv[2]}: {used.ru_maxrss >> 10} MiB at most, {used.ru_utime + used.ru_stime:.1f} CPU s", file=sys.stderr)
sys.exit(status)' "$programs/peer" "$@" --tracker "ws://$address" --bind 127.0.0.1 --no-stun
}

truncate -s "${megabytes}MB" "$scratch/file"
"$programs/tracker" --listen 127.0.0.1:0 --no-stun >"$scratch/tracker" 2>&1 &
started+=($!)
address=$(first '127\.0\.0\.1:[1-9][0-9]*' "$scratch/tracker" $!)
measured send "$scratch/file" >"$scratch/sender" &
started+=($!)
code=$(first '[0-9]{4}(-[a-z]+){3}' "$scratch/sender" $!)
(measured receive "$code" --dir "$scratch/arrived")
wait $!
cmp "$scratch/file" "$scratch/arrived/file"
