#!/usr/bin/env bash
# Released manuals name this path, so it stays as another name for deploy/release.sh.
exec bash "$(dirname "$0")/../deploy/release.sh" "$@"
