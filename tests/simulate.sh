#!/usr/bin/env bash
# Runs every scenario of the simulator. It fails if a figure misses its limit in peer/simulate/scenarios.
#
#   bash tests/simulate.sh            200 peers, with the build of the other tests, which checks the rules at every step
#   bash tests/simulate.sh --full     1,000 peers, with a release build
set -euo pipefail
cd "$(dirname "$0")/.."

case $* in
  '') profile=debug build=(--workspace --test it --bin simulate) honest=200 hostile=100 ;;
  --full) profile=release build=(--release -p simulate) honest=1000 hostile=300 ;;
  *) echo 'usage: bash tests/simulate.sh [--full]' >&2 && exit 2 ;;
esac
cargo build --locked "${build[@]}"

simulate() { # PEERS SCENARIO
  "${CARGO_TARGET_DIR:-target}/$profile/simulate" --seed 1 --peers "$1" --scenario "$2"
}
output=$(mktemp)
trap 'rm -f "$output"' EXIT
status=0
simulate "$hostile" hostile >"$output" 2>&1 &
simulate "$honest" honest || status=1
wait $! || status=1
cat "$output"
exit "$status"
