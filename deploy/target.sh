# shellcheck shell=bash
# For scripts that compile for another target. They source this file.

as_root() { if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo "$@"; fi; }

# Prepares this shell for `cargo ... --target TARGET`. It sets `clippy` to the command that lints for it, and `target_flags` to
# arguments that every such command needs.
# The standard library is rustup's. Where rustup cannot get it, Debian's compiler builds it from source.
use_target() { # TARGET
  # shellcheck disable=SC2034
  clippy=(cargo clippy) target_flags=()
  if [ -d "$(rustc --print target-libdir --target "$1")" ] || rustup target add "$1" 2>/dev/null; then
    return
  fi
  local packages=(rustc-web rust-web-src rust-web-clippy)
  if ! command -v apt-get >/dev/null; then
    echo "no standard library for $1: install rustup, then run rustup target add $1" >&2
    return 1
  elif ! dpkg -s "${packages[@]}" >/dev/null 2>&1; then
    as_root apt-get update -q
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q "${packages[@]}"
  fi
  # Debian's compiler comes without this linker.
  CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER=$(find "$(rustc --print sysroot)" -name rust-lld | head -n 1)
  export CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER
  export RUSTC=/usr/bin/rustc RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std,panic_abort
  # It may be a few releases older than the Rust that the workspace asks for.
  # shellcheck disable=SC2034
  clippy=(/usr/bin/cargo-clippy clippy) target_flags=(--ignore-rust-version)
}
