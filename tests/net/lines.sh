#!/usr/bin/env bash
# Pages on slow and lossy lines, next to bare data channels on the same line. Needs root. See README.md.
#
#   lines.sh [OPTION...] [ROW...]    these rows, or the usual ones in about 12 minutes. Prints Markdown tables
#
#   loss-LOSS          30 positions a second with `latest`, at this loss in percent, between pages and native peers
#   firefox-LOSS       the same with Firefox in place of Chromium; only if it is named
#   file-MBIT-LOSS     positions while a file goes to the page
#   cubic              what a TCP flow with Cubic keeps of 5 Mbit/s while a file goes to a page
#
#   --write            also puts the tables into docs/internals/measurements/network.md
#   --seconds N        how long each way is measured; default 40, and 20 next to a file
#   --ways A,B         only these next to a file: page, native, bare-N for N connections; default page,native,bare-1,bare-8
#   --package DIR      our package; default tracker/web/pkg, which "bash deploy/wasm.sh" builds
#   --programs DIR     where tracker, wan and libeasypeers_node.so are; by default, cargo builds them in target/release
#   --queue MS         the length of the line's queue; default 50
#   --seed N           decides which packets are lost
#
# Every line has a round trip of 50 ms. A figure that misses its target is printed in bold.
# 77: skipped, with the reason.
set -euo pipefail
cd "$(dirname "$0")/../.."

rows=() document=() seconds='' ways=page,native,bare-1,bare-8 package=tracker/web/pkg bin='' queue=50 seed=$RANDOM
while [ $# -gt 0 ]; do
  case $1 in
    --write) document=(docs/internals/measurements/network.md) ;;
    --seconds) seconds=$2 && shift ;;
    --ways) ways=$2 && shift ;;
    --package) package=$2 && shift ;;
    --programs) bin=$(realpath "$2") && shift ;;
    --queue) queue=$2 && shift ;;
    --seed) seed=$2 && shift ;;
    loss-[0-9]* | firefox-[0-9]* | file-[0-9]*-[0-9]* | cubic) rows+=("$1") ;;
    *) echo "unknown option or row $1; see the head of $0" >&2 && exit 2 ;;
  esac
  shift
done
[ ${#rows[@]} -gt 0 ] || rows=(loss-{0.5,2} file-5-0 file-100-{0,0.1,1} cubic)

# shellcheck source=tests/net/lab.sh
. tests/net/lab.sh
if reason=$(missing ip node "${CHROMIUM:-chromium}"); then
  echo "tests/net/lines.sh is SKIPPED, nothing was measured: $reason" >&2
  exit 77
fi

[ -d tests/net/node_modules ] || (cd tests/net && npm ci --ignore-scripts --no-audit --no-fund)
if [ -z "$bin" ]; then
  cargo build --quiet --locked --workspace --features e2e/tools --release --lib --bin tracker --bin wan
  bin=$(realpath "${CARGO_TARGET_DIR:-target}/release")
fi
cp -r "$package" "$work/package"
cp "$bin/libeasypeers_node.so" "$work/package/easypeers.node"
# Node looks for the addon in the package of this name.
echo '{ "name": "easypeers", "exports": { "./*": "./*" } }' >"$work/package/package.json"

# measure MBIT LOSS KIND SECONDS WAY: a new line, on which b sends to a.
measure() {
  fresh wan a b
  cable a b 50 "$2" "$1" "$queue" "$seed"
  ip -n "$lab-b" route replace 10.77.0.1/32 dev right congctl cubic
  start tracker a "$bin/tracker" --listen 10.77.0.1:3000 --no-stun --fallback-budget 0
  until ip netns exec "$lab-a" ss -ltn | grep -q ':3000 '; do kill -0 "${pid[tracker]}" && sleep 0.05; done
  # The other figures are still worth having.
  node tests/net/lines/measure.mjs "$@" | tee -a "$work/results" >&2 || status=1
}

echo "seed $seed" >&2
status=0
for row in "${rows[@]}"; do
  IFS=- read -r kind first second <<<"$row"
  case $kind in
    loss) measure 100 "$first" alone "${seconds:-40}" page ;;
    firefox) measure 100 "$first" alone "${seconds:-40}" Firefox ;;
    file) for way in ${ways//,/ }; do measure "$first" "$second" file "${seconds:-20}" "$way"; done ;;
    cubic) for way in ${ways//,/ }; do [[ $way == bare-* ]] || measure 5 0 cubic "${seconds:-20}" "$way"; done ;;
  esac
done
node tests/net/lines/tables.mjs "$work/results" "${document[@]}"
exit "$status"
