#!/usr/bin/env bash
# Checks on Linux that the tracker and the peer compile for Windows, without warnings. With `build`, also links
# tracker.exe and peer.exe into target/windows/x86_64-pc-windows-gnu/debug/. Nothing is run.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=deploy/target.sh
. deploy/target.sh

target=x86_64-pc-windows-gnu
use_target "$target"
# For the C in ring, mimalloc and SQLite, and to link.
if ! command -v x86_64-w64-mingw32-gcc >/dev/null; then
  as_root apt-get update -q
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends gcc-mingw-w64-x86-64-win32
fi

# Without optimisation and debug information, which only cost time here.
export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
log=$(mktemp)
trap 'rm -f "$log"' EXIT
cargo "${1:-check}" --color never --locked --keep-going -p tracker -p peer --target "$target" --target-dir target/windows 2>&1 |
  tee "$log"
if grep -E '^warning: .* generated [0-9]+ warning' "$log"; then
  exit 1
fi
echo "ok: $target"
