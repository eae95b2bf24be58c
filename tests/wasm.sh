#!/usr/bin/env bash
# Released manuals name this path, so it stays as another name for deploy/wasm.sh.
exec bash "$(dirname "$0")/../deploy/wasm.sh" "$@"
