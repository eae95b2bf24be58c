#!/usr/bin/env bash
# The libraries as users of crates.io would get them: what each may depend on, whether each feature and each
# package builds by itself, and whether programs for the last release still compile.
#
#   bash tests/crates.sh [dependencies|features|packages|semver]
set -euo pipefail
cd "$(dirname "$0")/.."

# Fails if a crate of the list is among the dependencies of a library, whatever its features.
without() { # LIBRARY FEATURES CRATE...
  local library=$1 features=$2 tree found=0
  shift 2
  tree=$(cargo tree --locked --edges normal --prefix none --format '{p}' --features "$features" -p "$library")
  for crate in "$@"; do
    if grep -q "^$crate v" <<<"$tree"; then
      echo "$library depends on $crate" >&2
      found=1
    fi
  done
  return "$found"
}

dependencies() {
  # Pure: time, randomness and bytes are inputs.
  pure=(async-io getrandom mio rustix socket2 tokio web-time webrtc)
  without easypeers-proto peer,compat "${pure[@]}"
  without easypeers-core "" "${pure[@]}"
  # A library, without a program.
  without easypeers compat,testing axum clap libsqlite3-sys prometheus textwrap
  # Without compatibility with Easypeers 1 there is none of its arithmetic.
  without easypeers-proto peer num-bigint num-integer
  tracker_leaves_sqlite_to_applications
  leaves_choices_to_applications
  applications_get_the_tested_stack
}

# A program can link only one SQLite, so the tracker must do without its own.
tracker_leaves_sqlite_to_applications() {
  local tree
  tree=$(cargo tree --locked --edges normal --prefix none --no-default-features --features redis -p tracker)
  if grep -q '^libsqlite3-sys ' <<<"$tree"; then
    echo 'the tracker depends on SQLite without the feature sqlite' >&2
    return 1
  fi
}

# Prints the name and version of each crate of the WebRTC stack in a lock file.
stack_in() { # FILE
  sed -nE '/^name = "(webrtc|rtc|rtc-.*)"$/ { N; s/^name = "(.*)"\nversion = "(.*)"$/\1 \2/p; }' "$1"
}

# An application does not use our Cargo.lock, so only the manifests can keep it on the WebRTC stack that we test.
applications_get_the_tested_stack() (
  application=$(mktemp -d)
  trap 'rm -r "$application"' EXIT
  cargo init --quiet --vcs none --name application "$application"
  echo "easypeers = { path = '$PWD/peer/easypeers' }" >>"$application/Cargo.toml"
  cargo generate-lockfile --quiet --manifest-path "$application/Cargo.toml"
  tested=$(stack_in Cargo.lock)
  if ! diff - <(stack_in "$application/Cargo.lock") <<<"${tested:?}"; then
    echo 'an application gets another WebRTC stack (>) than the one in Cargo.lock (<)' >&2
    return 1
  fi
  # While ours is the latest version, the comparison above passes without any pin.
  while read -r name version; do
    grep -qE "^$name = .*\"=$version\"" Cargo.toml peer/easypeers/Cargo.toml && continue
    echo "$name is not pinned to $version; add it to peer/easypeers/Cargo.toml" >&2
    return 1
  done <<<"$tested"
)

# Cargo gives a whole program one set of features and one version of these crates, so the library must not decide for it.
leaves_choices_to_applications() {
  local features
  features=$(cargo tree --locked --edges normal --prefix none --format '{p} {f}' --all-features -p easypeers \
    --target wasm32-unknown-unknown)
  if grep max_level_ <<<"$features"; then
    echo 'easypeers switches off the logs of applications' >&2
    return 1
  elif grep -E '^(js-sys|wasm-bindgen|wasm-bindgen-futures|web-sys) = [^#]*"=' Cargo.toml; then
    echo 'easypeers pins the version of wasm-bindgen for applications' >&2
    return 1
  fi
}

# Checks every crate that has features without any of them, and with each one alone. Other builds combine the features of the whole
# workspace, which hides a feature that lacks one of its dependencies.
features() {
  local choices crate feature status=0
  choices=$(cargo metadata --locked --no-deps --format-version 1 | node -e '
    for (const { name, features } of JSON.parse(require("node:fs").readFileSync(0)).packages) {
      const names = Object.keys(features).filter(feature => feature !== "default")
      if (names.length > 0) for (const feature of ["", ...names]) console.log(name, feature)
    }')
  while read -r crate feature; do
    echo "-- $crate with ${feature:-no feature}"
    cargo check --quiet --locked -p "$crate" --no-default-features --features "$feature" || status=1
  done <<<"${choices:?}"
  return "$status"
}

packages() {
  RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps --all-features -p easypeers-proto -p easypeers-core -p easypeers
  cargo clippy --locked --no-default-features --features redis -p tracker -- -D warnings

  # What is packed, as a workspace that has nothing else.
  crates=(easypeers-proto easypeers-core easypeers)
  cargo package --locked --allow-dirty --no-verify "${crates[@]/#/--package=}"
  CARGO_TARGET_DIR=$(realpath "${CARGO_TARGET_DIR:-target}")
  export CARGO_TARGET_DIR
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
  packed=$CARGO_TARGET_DIR/package/unpacked
  rm -rf "$packed"
  mkdir -p "$packed"
  cp Cargo.lock "$packed"
  {
    printf '[workspace]\nresolver = "3"\nmembers = ["*"]\n\n'
    echo '[patch.crates-io]'
    for crate in "${crates[@]}"; do
      tar -xzf "$CARGO_TARGET_DIR/package/$crate-$version.crate" -C "$packed"
      echo "$crate.path = \"$crate-$version\""
    done
  } >"$packed/Cargo.toml"
  cd "$packed"
  cargo check --offline
}

# The library has all that its last release had. The version number is ignored, because 0.x would allow any break.
semver() {
  local release=47282365 tools=${CARGO_TARGET_DIR:-target}/semver-tool
  PATH=$PATH:$(realpath -m "$tools/bin")
  command -v cargo-semver-checks >/dev/null ||
    CARGO_PROFILE_DEV_DEBUG=false cargo install cargo-semver-checks --version 0.46.0 --locked --debug --root "$tools"
  cargo semver-checks --baseline-rev "$release" --release-type minor -p easypeers
}

case ${1:-} in
  dependencies | features | packages | semver) "$1" ;;
  '')
    dependencies
    features
    packages
    semver
    ;;
  *)
    echo 'usage: bash tests/crates.sh [dependencies|features|packages|semver]' >&2
    exit 2
    ;;
esac
