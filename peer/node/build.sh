#!/usr/bin/env bash
# Makes the npm package with the native peer for this machine's Node in target/npm/easypeers, or in DIR. ADDON is a library that is
# built already.
#
#   bash peer/node/build.sh [DIR [ADDON]]
#   npm install PATH/TO/target/npm/easypeers       in your project
set -euo pipefail
cd "$(dirname "$0")/../.."

package=${1:-target/npm/easypeers}
addon=${2:-}
if [ -z "$addon" ]; then
  cargo build --release --locked -p easypeers-node
  for name in libeasypeers_node.so libeasypeers_node.dylib easypeers_node.dll; do
    built=${CARGO_TARGET_DIR:-target}/release/$name
    [ ! -f "$built" ] || addon=$built
  done
fi
node --input-type=module -e 'import { assemble } from "./deploy/npm/peer.mjs"; assemble(...process.argv.slice(1))' "$package" "$addon"
echo "$package"
