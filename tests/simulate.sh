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

judge() { # PEERS SCENARIO SEEDS
  "${CARGO_TARGET_DIR:-target}/$profile/simulate" --seed 1 --seeds "$3" --peers "$1" --scenario "$2"
}

# Most limits are for the median, which a single seed can miss by chance. So a scenario that misses one is judged again by the median and
# the worst of twenty seeds, which include the first.
judge_with_more_seeds_if_needed() { # PEERS SCENARIO
  local report scenario missed
  report=$(judge "$1" "$2" "$seeds") && echo "$report" && return
  echo "$report"
  missed=$(awk -F: '/^[a-z0-9-]+: / { name = $1 } /^ .* MISSED$/ { print name }' <<<"$report" | uniq)
  # A run that has crashed prints no count of the missed limits.
  [ "$seeds" -eq 1 ] && [ -n "$missed" ] && grep -q 'scenarios miss a bar$' <<<"$report" || return 1
  for scenario in $missed; do judge "$1" "$scenario" 20 || return; done
}

simulate() { # [PEERS SCENARIO]...
  local status=0
  while [ $# -gt 0 ]; do
    judge_with_more_seeds_if_needed "$1" "$2" || status=1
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
