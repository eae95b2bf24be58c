#!/usr/bin/env bash
# Released manuals name this path, so it stays as another name for deploy/packages.sh.
exec bash "$(dirname "$0")/../deploy/packages.sh" "$@"
