#!/usr/bin/env bash
# Runs a command, and appends a line to the file in TEST_TIMES: its wall, user and system time in seconds, and its name.
#
#   timed.sh NAME COMMAND...
#   timed.sh --rust PROGRAM --exact TEST...    as nextest calls it. The name is then that of the test's module.
name=$1
shift
if [ "$name" = --rust ]; then
  # Nextest also runs each program to list its tests.
  [ "$2" = --exact ] || exec "$@"
  program=${1##*/}
  name="${program%-*}::$3"
  name=${name%::*}
elif command -v tini >/dev/null; then
  # Chromium does not wait for all of its processes. Their CPU time counts only if tini adopts them.
  set -- tini -s -- "$@"
fi
TIMEFORMAT="%R %U %S $name"
{ time "$@" 2>&3 3>&-; } 3>&2 2>>"$TEST_TIMES"
