#!/usr/bin/env bash
# Measures with real browsers and processes how long a room needs to recover. It needs root.
#
#   bash tests/bench/healing/run.sh [--rounds 5] [--members 2] [--libraries easypeers,trystero,server] [--foreign]
#     [--host-timeout MS] [PART...]
#
# The parts are join, crash, freeze, wake and split, and all run by default. measure.mjs describes them. BIN names a
# folder that has the programs tracker, peer and wan, and saves the build. With --foreign, the peers of a split use the
# server of npm bittorrent-tracker. --host-timeout gives the tabs that option.
#
#   namespace far --- 50 ms round trip --- namespace hub: tracker --- 50 ms round trip --- namespace near
set -euo pipefail
cd "$(dirname "$0")/../../.."

. tests/net/lab.sh
if reason=$(missing ip nft node chromium); then
  echo "nothing was measured: $reason" >&2
  exit 77
fi
[ -n "${BIN:-}" ] || cargo build --quiet --locked --workspace --features e2e/tools --bin tracker --bin peer --bin wan
bin=$(realpath "${BIN:-${CARGO_TARGET_DIR:-target}/debug}")

fresh wan hub far near
number=0
for side in far near; do
  number=$((number + 1))
  start "$side" wan "$bin/wan" "$side" "to-$side" --delay-ms 25
  hear "$side"
  plug "$side" "$side" "10.77.$number.2" "10.77.$number.1"
  ip -n "$lab-wan" link set "to-$side" netns "$lab-hub"
  ip -n "$lab-hub" addr add "10.77.$number.1/24" dev "to-$side"
  ip -n "$lab-hub" link set "to-$side" up
  printf '#!/bin/sh\nexec ip netns exec %s chromium "$@"\n' "$lab-$side" >"$work/chromium-$side"
  chmod +x "$work/chromium-$side"
done
ip -n "$lab-hub" addr add 10.77.0.1/32 dev lo
ip netns exec "$lab-hub" sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'

start tracker hub "$bin/tracker" --listen 10.77.0.1:3000 --no-stun
hear tracker
BIN=$bin ip netns exec "$lab-hub" node tests/bench/healing/measure.mjs "$@"
