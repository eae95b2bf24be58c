#!/bin/sh
# Copies the workspace without its code into a folder: skeleton.sh OUTPUT
# Building that copy compiles only the dependencies. It changes with the manifests and when a crate or a target is added.
set -eu
mkdir -p "$1/deploy"
output=$(realpath "$1")
cd "$(dirname "$0")/.."

cp Cargo.toml Cargo.lock "$output"
cp deploy/build-static.sh deploy/static-names.c "$output/deploy"
find shared tracker peer tests \( -name node_modules -o -name target \) -prune -o -type f \
  \( -name Cargo.toml -o -name lib.rs -o -name main.rs -o -name build.rs \) -print |
  while read -r file; do
    mkdir -p "$output/$(dirname "$file")"
    case $file in
      */Cargo.toml) cp "$file" "$output/$file" ;;
      */lib.rs) echo '//! A placeholder.' >"$output/$file" ;;
      *) printf '//! A placeholder.\nfn main() {}\n' >"$output/$file" ;;
    esac
  done
