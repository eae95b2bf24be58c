#!/usr/bin/env bash
# The tracker and the peer for Windows, on Linux.
#
#   bash tests/windows.sh         checks that they compile without warnings
#   bash tests/windows.sh build   also links tracker.exe and peer.exe into target/windows/x86_64-pc-windows-gnu/debug/
#   bash tests/windows.sh run     also tests them under Wine. It needs Chromium and the Linux programs, as tests/browser does
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tests/runner/cross.sh
. tests/runner/cross.sh

case ${1:-check} in
  check) action=check ;;
  build | run) action=build ;;
  *) echo 'usage: bash tests/windows.sh [build|run]' >&2 && exit 2 ;;
esac

install() { # PROGRAM PACKAGE...
  ! command -v "$1" >/dev/null || return 0
  as_root apt-get update -q
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${@:2}"
}

# For the C in ring, mimalloc and SQLite, and to link.
install x86_64-w64-mingw32-gcc gcc-mingw-w64-x86-64-win32
cross "$action" x86_64-pc-windows-gnu target/windows
[ "${1:-}" = run ] || exit 0

install wine wine wine64
export WINEPREFIX=$PWD/target/windows/wine WINEDEBUG=-all WINDOWS_PROGRAMS=$PWD/target/windows/x86_64-pc-windows-gnu/debug
# Without these two libraries, Wine does not offer to download Mono and Gecko.
export WINEDLLOVERRIDES='mscoree,mshtml='
mkdir -p "$WINEPREFIX"
# Wine's own processes would otherwise start with the first test, and keep its pipes open. They end with this prefix's server.
wineserver --persistent
trap 'wineserver --kill' EXIT
wine wineboot --init </dev/null >"$WINEPREFIX/boot.log" 2>&1
# Rust's standard library needs this library, which Wine 8 lacks.
library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
[ -e "$library" ] || x86_64-w64-mingw32-gcc -shared -o "$library" tests/windows/bcryptprimitives.c -ladvapi32
node --test --test-reporter=spec tests/windows/wine.test.mjs
