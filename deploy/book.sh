#!/usr/bin/env bash
# Builds the manual as a searchable site, and checks its links. It compiles mdBook unless you have version 0.5.
#
#   bash deploy/book.sh [FOLDER]    into this folder, or else target/book
#
# Links to files outside docs/ lead to the `repository` of Cargo.toml, at the tag or commit in BOOK_REVISION.
set -euo pipefail
site=${1:+$(realpath -m "$1")}
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
site=${site:-$target/book}

PATH=$target/mdbook-tool/bin:$PATH
if [[ $(mdbook --version 2>/dev/null) != 'mdbook v0.5.'* ]]; then
  CARGO_PROFILE_DEV_DEBUG=false cargo install mdbook --version 0.5.2 --locked --debug --no-default-features --features search \
    --root "$target/mdbook-tool"
  hash -r
fi

mdbook build docs --dest-dir "$site"
node deploy/js/book.mjs check "$site"
echo "The manual is at $site/index.html"
