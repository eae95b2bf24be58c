# shellcheck shell=bash
# The step `repeat` of tests/run.sh, which sources this file. It finds flaky tests by running changed test files many times
# while every core is busy. A single failure fails the step.
#
#   REPEAT=N        how often each file runs. Default: 20
#   SINCE=COMMIT    what counts as changed. Default: all that the upstream branch lacks, or without one the files of `quick`
#   FILES='A B'     these files instead

files_to_repeat() {
  local since=${SINCE:-$(git merge-base HEAD '@{upstream}' 2>/dev/null)}
  if [ -n "${FILES:-}" ]; then
    xargs ls -d <<<"$FILES"
  elif [ -n "$since" ]; then
    git diff --name-only "$since" -- && git ls-files --others --exclude-standard
  else
    changed_files
  fi
}

# Prints the nextest filterset for the tests in a Rust file, and in the modules below it.
tests_in() { # FILE
  local folder=${1%/*} module
  until [ -e "$folder/Cargo.toml" ]; do folder=$(dirname "$folder"); done
  module=$(sed -E 's#^(src|it|bench/load)/##; t found; d; :found; s#(^(lib|main)|\bmod)\.rs$##; s#\.rs$#/#; s#/#::#g' <<<"${1#"$folder"/}")
  echo "(package(=$(sed -n '/^name = / { s/.*"\(.*\)"/\1/p; q; }' "$folder/Cargo.toml")) & test(/^$module/))"
}

step_repeat() {
  local count=${REPEAT:-20} file files filters=() scripts=() step=$BASHPID
  [[ $count =~ ^[1-9][0-9]*$ ]] || { echo "REPEAT: \"$count\" is not a number above 0" && return 1; }
  can_run all git || return 0
  files=$(files_to_repeat)
  for file in $files; do
    [ -e "$file" ] || continue
    case $file in
      tests/browser/*.test.mjs | tests/browser/*.full.mjs) scripts+=("$file") ;;
      *.test.mjs | tests/it/deploy/*) skipped "$file, which only its own step can run" ;;
      tests/fuzz/replay.rs) filters+=('binary(fuzz-replay)') ;;
      *.rs) ! grep -qE '#\[(tokio::)?test' "$file" || filters+=("$(tests_in "$file")") ;;
    esac
  done
  [ -n "${filters[*]}${scripts[*]}" ] || { skipped 'all, because no test file has changed' && return; }
  build --quiet
  node_modules tests/browser

  # Each loop keeps one core busy, and ends with this step.
  for _ in $(seq "$(nproc)"); do
    while kill -0 "$step"; do :; done >/dev/null 2>&1 &
  done
  [ ${#filters[@]} -eq 0 ] || part rust_tests "$(IFS='|' && echo "${filters[*]}")" --stress-count "$count"
  for _ in $(seq "$count"); do node_tests 1 "${scripts[@]}"; done
}
