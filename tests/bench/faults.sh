#!/usr/bin/env bash
# What the users of a cluster notice of each fault: faults.sh [SECONDS] [FILTER]
# It runs the scenarios of tests/it/deploy/faults.rs one at a time, and holds each lasting fault for SECONDS, by default 60.
# It needs root, and Debian's caddy, redis-server, iproute2 and nftables.
set -euo pipefail
cd "$(dirname "$0")/../.."

FAULT_SECONDS=${1:-60} cargo test --workspace --test it -- --ignored --nocapture --test-threads 1 "deploy::faults::${2:-}" |
  grep -E 'figures: |skipped: |panicked|FAILED' | sed 's/.*figures: //'
