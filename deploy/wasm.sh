#!/usr/bin/env bash
# Builds the browser package, `easypeers` for WebAssembly with its JavaScript, into tracker/web/pkg/. The package is committed, so
# the tracker builds with cargo alone.
#
#   bash deploy/wasm.sh          after a change to the code of shared, peer/core or peer/easypeers
#   bash deploy/wasm.sh js       after a change to peer/js. It compiles no Rust.
#   bash deploy/wasm.sh names    keeps the names of functions, for profiles and stack traces. It is quicker. Do not commit it.
#   bash deploy/wasm.sh check    fails if the package was not built from today's inputs, or if it is too large
#   bash deploy/wasm.sh lint     clippy for the code that only a page runs
#   bash deploy/wasm.sh example  builds peer/easypeers/examples/browser, a Rust application, into target/browser-example
#
# PACKAGE is another folder to build into or to check.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=deploy/target.sh
. deploy/target.sh

target=wasm32-unknown-unknown
package=${PACKAGE:-tracker/web/pkg}
tools=target/wasm-tools
binaryen=132.0.0
with_names='built with names'
# The package leaves out the code for logs. The crate must not, because Cargo would switch off the logs of the whole application.
# It only passes numbers on, so it keeps their text, which is as exact as the feature exact-floats and takes less code.
crate=(--locked -p easypeers --no-default-features --features 'javascript,serde_json/arbitrary_precision,tracing/max_level_off' --target "$target")
example=(--locked -p easypeers --example browser --target "$target")

# Bytes that a page downloads, with brotli.
download_limit=556000

digest() { printf '%s  %s\n' "$(sha256sum | cut -d ' ' -f 1)" "$1"; }

# Everything that the WebAssembly is made of. Comments, tests and native code are not part of it.
inputs() {
  find peer/{core,easypeers}/{src,Cargo.toml} shared/{src,Cargo.toml} deploy/{wasm,target}.sh -type f \
    ! -path '*/tests/*' ! -name tests.rs ! -path '*/native/*' ! -name native.rs -print0 |
    LC_ALL=C sort -z | xargs -0 node deploy/js/code.mjs | digest 'the code of shared, peer/core and peer/easypeers, and this script'
  awk '/^\[/ { wanted = /^\[(workspace\.package|profile\.(release|wasm))/ } wanted && /^[^#]/' Cargo.toml |
    digest 'Cargo.toml: edition and profiles'
  cargo tree --quiet --color never "${crate[@]}" --edges normal,build --prefix none --format '{p} {f}' |
    sed 's/ ([^)]*)//g' | LC_ALL=C sort -u | digest 'Cargo.lock: versions and features of the dependencies in a page'
}

# wasm.js is the glue that wasm-bindgen writes for this very WebAssembly.
outputs() { (cd "$package" && sha256sum easypeers.wasm wasm.js); }

check_size() {
  node - "$download_limit" "$package"/easypeers.{wasm,mjs} <<'END'
const { readFileSync } = require('node:fs')
const { brotliCompressSync } = require('node:zlib')
const [limit, ...files] = process.argv.slice(2)
const size = files.reduce((sum, file) => sum + brotliCompressSync(readFileSync(file)).length, 0)
console.log(`a page downloads ${size} bytes with brotli; the limit is ${limit}`)
process.exitCode = size > Number(limit) ? 1 : 0
END
}

install_tools() {
  local version
  # The program must have the same version as the library.
  version=$(sed -n '/^name = "wasm-bindgen"$/ { n; s/^version = "\(.*\)"$/\1/p; }' Cargo.lock)
  if ! "$tools/bin/wasm-bindgen" --version 2>/dev/null | grep -qx "wasm-bindgen $version"; then
    # Without TLS, which only its test runner needs. It runs for seconds, so optimising it would not pay.
    cargo install wasm-bindgen-cli --version "$version" --root "$tools" --no-default-features --bin wasm-bindgen --debug
  fi
  if ! grep -qs "\"version\": \"$binaryen\"" "$tools/node_modules/binaryen/package.json"; then
    npm install --prefix "$tools" --no-save --no-audit --no-fund --loglevel=error "binaryen@$binaryen"
  fi
}

compile() { # ARGUMENT...
  use_target "$target"
  # LLVM inlines a function of any size into its only caller. With ten times the usual costs it stops at small ones, which compresses
  # 6 % better, and a browser does not optimise 20 KB of code for a few hot lines.
  local flags=(-Ctarget-feature=+simd128 -Cllvm-args=-inline-instr-cost=50 -Cllvm-args=-inline-call-penalty=250) folder
  # A panic names its file. The folders of the machine that built it are left out.
  for folder in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/* "$(realpath -m "$("${RUSTC:-rustc}" --print sysroot)/lib/rustlib/src/rust")" \
    "$("${RUSTC:-rustc}" --print sysroot)/lib/rustlib/src/rust"; do
    flags+=("--remap-path-prefix=$folder=")
  done
  CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") cargo rustc "${target_flags[@]}" "$@" --profile wasm
}

bundle() { # write|check
  cmp -s deploy/js/{package-lock.json,node_modules/.installed} ||
    (cd deploy/js && npm ci --no-audit --no-fund && cp package-lock.json node_modules/.installed)
  local form=small
  ! grep -qx "$with_names" "$package/sources.sha256" || form=names
  node deploy/js/library.mjs "$1" "$package" "$form"
}

build() { # small|names
  local made=$tools/made built_from
  built_from=$(inputs)
  (compile "${crate[@]}" --lib --crate-type cdylib)
  install_tools
  rm -rf "$made"
  "$tools/bin/wasm-bindgen" --target web --no-typescript --omit-default-module-path --out-dir "$made" --out-name wasm \
    "${CARGO_TARGET_DIR:-target}/$target/wasm/easypeers.wasm"
  mkdir -p "$package"
  if [ "$1" = names ]; then
    built_from=$with_names
    cp "$made/wasm_bg.wasm" "$package/easypeers.wasm"
  else
    # The skipped passes make the file smaller and the download larger. The lowest addresses are the far end of the stack.
    "$tools/node_modules/.bin/wasm-opt" -Oz -Oz --skip-pass={merge-similar-functions,local-cse,simplify-locals,simplify-locals-nostructure} \
      --one-caller-inline-max-function-size 20 --low-memory-unused --strip-producers -o "$made/small.wasm" "$made/wasm_bg.wasm"
    node deploy/js/order.mjs "$made/small.wasm"
    "$tools/node_modules/.bin/wasm-opt" --optimize-level 2 --shrink-level 2 --reorder-functions-by-name -o "$package/easypeers.wasm" "$made/small.wasm"
  fi
  cp "$made/wasm.js" "$package/"
  [ "$1" = names ] || node deploy/js/imports.mjs "$package"
  printf '%s\n' "$built_from" "$(outputs)" >"$package/sources.sha256"
  bundle write
}

case ${1:-} in
  '')
    build small
    check_size
    ;;
  js) bundle write ;;
  names) build names ;;
  check)
    today=$(inputs && outputs)
    if ! diff "$package/sources.sha256" - <<<"$today"; then
      echo "$package is out of date: run bash deploy/wasm.sh and commit what it makes" >&2
      exit 1
    fi
    bundle check
    check_size
    ;;
  lint)
    use_target "$target"
    "${clippy[@]}" "${target_flags[@]}" "${crate[@]}" --lib -- -D warnings
    "${clippy[@]}" "${target_flags[@]}" "${example[@]}" -- -D warnings
    ;;
  example)
    (compile "${example[@]}")
    install_tools
    "$tools/bin/wasm-bindgen" --target web --no-typescript --out-dir target/browser-example \
      "${CARGO_TARGET_DIR:-target}/$target/wasm/examples/browser.wasm"
    cp peer/easypeers/examples/browser/index.html target/browser-example/
    ;;
  *)
    echo "deploy/wasm.sh: no command \"$1\"; there are js, names, check, lint and example" >&2
    exit 2
    ;;
esac
