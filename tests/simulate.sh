#!/usr/bin/env bash
# Runs the scenarios of the simulator. It fails if a figure misses its limit in peer/simulate/scenarios.
#
#   bash tests/simulate.sh              the honest scenarios with 200 peers, and all floods at once with 100
#   bash tests/simulate.sh --hostile    every attack with 100 peers
#   bash tests/simulate.sh --seeds      both of these with twenty seeds, of which the median and the worst are judged
#   bash tests/simulate.sh --full       the honest scenarios with 1,000 peers, and every attack with 300
#
# --seeds and --full use a release build. The others use the build of the tests, which checks the rules at every step.
set -euo pipefail
cd "$(dirname "$0")/.."

seeds=1 profile=debug build=(--workspace --features e2e/tools --test it --bin simulate)
case $* in
  '') runs=(200 honest 100 hostile-everything) ;;
  --hostile) runs=(100 hostile) ;;
  --seeds)
    seeds=20 profile=release build=(--release -p simulate) runs=(100 hostile 200 honest)
    # These scenarios have other limits for 1,000 peers than for 200.
    for file in peer/simulate/scenarios/*.toml; do
      ! grep -q ^small_at_most "$file" || runs+=(1000 "$(basename "$file" .toml)")
    done
    ;;
  --full) profile=release build=(--release -p simulate) runs=(1000 honest 300 hostile) ;;
  *) echo 'usage: bash tests/simulate.sh [--hostile|--seeds|--full]' >&2 && exit 2 ;;
esac
cargo build --locked "${build[@]}"

simulate() { # [PEERS SCENARIO]...
  local status=0
  while [ $# -gt 0 ]; do
    "${CARGO_TARGET_DIR:-target}/$profile/simulate" --seed 1 --seeds "$seeds" --peers "$1" --scenario "$2" || status=1
    shift 2
  done
  return "$status"
}
output=$(mktemp)
trap 'rm -f "$output"' EXIT
status=0
simulate "${runs[@]:2}" >"$output" 2>&1 &
simulate "${runs[@]:0:2}" || status=1
wait $! || status=1
cat "$output"
exit "$status"
