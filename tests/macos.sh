#!/usr/bin/env bash
# Checks on Linux that the Rust code of the tracker and the peer passes the type checker for macOS, without warnings.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/runner/cross.sh
. tests/runner/cross.sh

# The C in ring, mimalloc and SQLite needs Apple's SDK. Nothing is linked here, so their build scripts get a compiler that does nothing.
export CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true
cross check aarch64-apple-darwin target/macos
