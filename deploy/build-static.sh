#!/bin/sh
# Builds tracker and peer as static binaries into a folder: build-static.sh OUTPUT [amd64|arm64]
# [cargo options]. They link glibc 2.34 or newer, which needs no other toolchain than the host's. Names are resolved with
# /etc/hosts and DNS alone (static-names.c). Random numbers need /dev/random and /dev/urandom.
# With ONLY=tracker or ONLY=peer, it builds just that program.
set -eu
cd "$(dirname "$0")/.."

output=$1
shift
arch=${1:-$(dpkg --print-architecture)}
[ $# -eq 0 ] || shift
case $arch in
  amd64) target=x86_64-unknown-linux-gnu triple=x86_64-linux-gnu variable=X86_64_UNKNOWN_LINUX_GNU ;;
  arm64) target=aarch64-unknown-linux-gnu triple=aarch64-linux-gnu variable=AARCH64_UNKNOWN_LINUX_GNU ;;
  *)
    echo "no such architecture: $arch" >&2
    exit 2
    ;;
esac

# A C compiler for the target: the host's own, or Debian's cross compiler.
if ! cc -dumpmachine | grep -q "^${triple%%-*}"; then
  export "CARGO_TARGET_${variable}_LINKER=$triple-gcc"
  export "CC_$(echo "$target" | tr - _)=$triple-gcc"
fi

export RUSTFLAGS='-C target-feature=+crt-static'
mkdir -p "$output"
for binary in ${ONLY:-tracker peer}; do
  # Separately. Together, cargo would build each with features that only the other needs.
  cargo rustc --profile dist --locked --target "$target" --package "$binary" --bin "$binary" "$@" -- \
    -C "link-arg=$PWD/deploy/static-names.c" -C link-arg=-Wl,--undefined=__nss_configure_lookup
  # Symbols stay, for backtraces. Debug information would be four fifths of the file.
  "$triple-strip" --strip-debug -o "$output/$binary" "${CARGO_TARGET_DIR:-target}/$target/dist/$binary"
done
