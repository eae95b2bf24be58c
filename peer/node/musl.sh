#!/usr/bin/env bash
# Builds the native part of the npm package for this processor and the C library musl, as in Alpine. Needs rustup and Debian's musl-tools.
#
#   bash peer/node/musl.sh FILE
#   PLATFORM=linux-x64-musl node deploy/npm/pack.mjs DIR FILE
set -euo pipefail
file=$(realpath "${1:?usage: bash peer/node/musl.sh FILE}")
cd "$(dirname "$0")/../.."

target=$(uname -m)-unknown-linux-musl
rustup target add "$target"

# Debian's libgcc needs glibc. What unwinds the stack comes with Rust's own files for musl.
libraries=$(mktemp -d)
trap 'rm -rf "$libraries"' EXIT
echo "INPUT($(rustc --print sysroot)/lib/rustlib/$target/lib/self-contained/libunwind.a)" >"$libraries/libgcc_s.so"

variable=${target//-/_}
export "CC_$variable=musl-gcc" "CARGO_TARGET_${variable^^}_LINKER=musl-gcc" RUSTFLAGS='-C target-feature=-crt-static'
cargo rustc --profile dist --locked --target "$target" -p easypeers-node --lib -- -L "native=$libraries"
cp "${CARGO_TARGET_DIR:-target}/$target/dist/libeasypeers_node.so" "$file"

# Node has the functions of Node-API. Everything else has to be there.
if "/lib/ld-musl-$(uname -m).so.1" --list "$file" 2>&1 | grep 'symbol not found'; then exit 1; fi
