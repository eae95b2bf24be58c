# shellcheck shell=bash
# The two ways in which tests/run.sh, which sources this file, runs Rust tests. Both fail if no test has run, as after a rename.

# For doctests and long single tests. Cargo itself succeeds if its filter matches nothing.
cargo_test() { # ARGUMENT...
  local log status=0
  log=$(mktemp)
  cargo test --locked "$@" | tee "$log" || status=$?
  if [ "$status" -eq 0 ] && ! grep -qE '^test result: .* [1-9][0-9]* passed' "$log"; then
    echo "No test has run: cargo test $*"
    status=1
  fi
  rm "$log"
  return "$status"
}

nextest_version=0.9.143

# Takes the program that nextest's makers have built. Compiling it takes minutes, so that is only the fallback.
install_nextest() {
  local folder=${target:?}/nextest-tool platform
  ! has cargo-nextest || return 0
  case $(uname -m) in
    x86_64) platform=linux ;;
    aarch64) platform=linux-arm ;;
  esac
  mkdir -p "$folder/bin"
  [ -z "${platform:-}" ] || curl -fsSL --max-time 120 "https://get.nexte.st/$nextest_version/$platform" | tar -xz -C "$folder/bin" || true
  "$folder/bin/cargo-nextest" --version ||
    CARGO_PROFILE_DEV_DEBUG=false cargo install cargo-nextest --version "$nextest_version" --locked --debug --force --root "$folder"
}

# .config/nextest.toml says which tests run side by side.
nextest() { # ARGUMENT...
  install_nextest || return
  cargo nextest run --locked "${workspace[@]:?}" --test-threads "${NEXTEST_TEST_THREADS:-$((3 * $(nproc)))}" \
    --config "target.'cfg(unix)'.runner = ['$PWD/tests/runner/timed.sh', '--rust']" "$@"
}

# Runs those of the chosen tests that this machine can run.
rust_tests() { # FILTERSET OPTION...
  local chosen="($1)"
  can_run 'tests with Redis' redis-server || chosen+=' - test(cluster::) - test(redis)'
  can_run 'tests of relays' turnserver || chosen+=' - test(native::tests::relays::)'
  can_run 'tests of self-signed certificates' openssl || chosen+=' - test(self_signed::)'
  nextest --tests -E "$chosen" "${@:2}"
}
