#!/usr/bin/env bash
# Makes what is published, for this platform, in DIR: the npm packages `easypeers` and `easypeers-tracker`, the package with the native
# part of each, and the three crates. tests/packages/ installs and uses them.
#
#   bash deploy/packages.sh DIR
#
# PROFILE=dev packs the programs of a plain `cargo build`, which is much quicker. ADDON and TRACKER are files that are built already.
set -euo pipefail
mkdir -p "${1:?usage: bash deploy/packages.sh DIR}"
folder=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."

target=${CARGO_TARGET_DIR:-target}
addon=${ADDON:-}
tracker=${TRACKER:-}

# What Rust calls the library of `easypeers-node` on this platform.
library() { # FOLDER
  local name
  for name in libeasypeers_node.so libeasypeers_node.dylib easypeers_node.dll; do
    [ ! -f "$1/$name" ] || echo "$1/$name"
  done
}

case ${PROFILE:-release} in
  dev)
    if [ -z "$addon" ] || [ -z "$tracker" ]; then cargo build --locked --workspace --lib --bin tracker; fi
    addon=${addon:-$(library "$target/debug")} tracker=${tracker:-$target/debug/tracker}
    ;;
  release)
    if [ -z "$addon" ]; then
      cargo build --profile dist --locked -p easypeers-node
      addon=$(library "$target/dist")
    fi
    if [ -z "$tracker" ] && [ "$(uname)" = Linux ]; then
      # Static, so it runs with any C library.
      deploy/build-static.sh "$target/static-programs"
      tracker=$target/static-programs/tracker
    elif [ -z "$tracker" ] && [ "$(uname)" = Darwin ]; then
      cargo build --profile dist --locked -p tracker
      tracker=$target/dist/tracker
    fi
    ;;
  *)
    echo "PROFILE=$PROFILE: it is dev or release" >&2
    exit 2
    ;;
esac

rm -f "$folder"/*.tgz "$folder"/*.crate
# There is no tracker for Windows.
node deploy/npm/pack.mjs "$folder" "$addon" ${tracker:+"$tracker"}

# tests/crates.sh builds them from what is packed.
crates=(easypeers-proto easypeers-core easypeers)
cargo package --locked --allow-dirty --no-verify "${crates[@]/#/--package=}"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
for crate in "${crates[@]}"; do cp "$target/package/$crate-$version.crate" "$folder/"; done
ls -l "$folder"
