# shellcheck shell=bash
# The step `quick` of tests/run.sh, which sources this file. It chooses checks by the paths of the files that have changed.

changed_files() {
  local files
  files=$(git diff --name-only HEAD && git ls-files --others --exclude-standard)
  [ -n "$files" ] || files=$(git diff --name-only HEAD~1)
  echo "$files"
}

# Prints the nextest filterset for a file: the unit tests of its crate, and a few tests of the programs that it is part of.
tests_of() { # FILE
  local file=$1 talk='test(/^mesh::talk::/)' announce='test(/^announce::/)'
  case $file in
    tests/it/*.rs)
      file=${file#tests/it/}
      file=${file%.rs}
      echo "(package(e2e) & test(/^${file//\//::}::/))"
      ;;
    *.md) echo 'test(/^(doc_links|binary::documented)::/)' ;;
    *.js | *.[cm]js | *.ts | *.cts | *.sh | package.json | tracker/web/*) ;;
    shared/cli/*) echo 'package(easypeers-cli) | test(/^binary::configuration::/)' ;;
    shared/*) echo "package(easypeers-proto) | $announce | $talk" ;;
    tracker/*) echo "package(tracker) | $announce" ;;
    peer/core/*) echo "package(easypeers-core) | $talk" ;;
    peer/easypeers/src/*/*)
      # Its unit tests wait for real links, so only those of the file's module run.
      file=${file#peer/easypeers/src/}
      echo "(package(easypeers) & test(/^${file%%/*}::/)) | $talk"
      ;;
    peer/easypeers/*) echo "package(easypeers) | $talk" ;;
    peer/simulate/*) echo 'package(simulate)' ;;
    peer/src/*) echo 'package(peer) | test(/^mesh::process::/)' ;;
    *.rs | *.toml | Cargo.lock) echo "$announce | $talk" ;;
  esac
}

# Prints the names of the files of tests/browser for a file.
browser_tests_of() { # FILE
  case $1 in
    tests/browser/*.test.mjs) [ ! -e "$1" ] || browser_test_name "$1" ;;
    *.md) ;;
    peer/js/*react*) echo api/hooks ;;
    peer/js/yjs*) printf '%s\n' documents/{yjs,documents} ;;
    peer/js/kept-document.js | peer/js/documents.js) printf '%s\n' documents/{keep,documents} ;;
    peer/js/state.js | peer/js/state-updates.js) printf '%s\n' rooms/room documents/keep documents/stale ;;
    peer/js/server*) echo access/server ;;
    peer/js/testing*) echo api/testing ;;
    peer/js/node*) echo node ;;
    peer/js/status-failures.js) echo api/failures ;;
    peer/js/backlog.js) echo api/backlog ;;
    peer/js/files.js | peer/js/media.js) echo "media/$(basename "$1" .js)" ;;
    peer/js/* | peer/node/*) printf '%s\n' api/{api,app} ;;
    tracker/web/src/*) echo demo ;;
  esac
}

step_quick() {
  local file files chosen names
  can_run all git || return 0
  mapfile -t files < <(changed_files)
  has_changed() { grep -qE "$1" <(printf '%s\n' "${files[@]}"); }
  chosen=$(for file in "${files[@]}"; do tests_of "$file"; done | sort -u | paste -sd '|')
  mapfile -t names < <(for file in "${files[@]}"; do browser_tests_of "$file"; done | sort -u)

  ! has_changed '^peer/simulate/' || build_everything
  ! has_changed '\.(rs|sh)$' || step_format
  if has_changed '\.[cm]?[jt]s$'; then
    # The tests would run the old bundles otherwise.
    bash deploy/wasm.sh js
    node deploy/js/page.mjs
    part bash tests/js/check.sh
  fi
  [ -z "$chosen" ] || part rust_tests "$chosen" --no-tests=warn
  if [ ${#names[@]} -gt 0 ] && can_run 'tests with pages' "${CHROMIUM:-/usr/bin/chromium}"; then
    build --quiet
    browser_tests "${names[@]}"
  fi
}
