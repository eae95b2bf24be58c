#!/usr/bin/env bash
# Every kind of test, from one build, on a Debian with Rust and Node. It installs what is missing.
#
#   bash tests/run.sh quick       what the last change concerns
#   bash tests/run.sh repeat      the changed test files, 20 times under load
#   bash tests/run.sh             the tracker and the peer in Rust, a terminal, Node and a browser
#   bash tests/run.sh --ci        also the slower steps, which every change must pass
#   bash tests/run.sh --full      also those that need other builds or long runs
#   bash tests/run.sh STEP...     only these steps
#   bash tests/run.sh --part=2/4  the build and every fourth step from the second on, to share a run between machines
#   bash tests/run.sh --list      names the steps
#
# A failed step does not stop the others. A table at the end has the time and the result of each. Without root, tests that need root or a
# missing program are skipped and named there. With --no-skip that is a failure. A filter or a file without any test always is one.
#
# TEST_SEED seeds the tests' random choices. It is 1 unless you set it, and --full draws a new one.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

# This comes before anything that the bash 3.2 of macOS cannot run.
if [ "$(uname -s)" != Linux ] || [ "${BASH_VERSINFO[0]}${BASH_VERSINFO[1]}" -lt 44 ]; then
  cat >&2 <<END
tests/run.sh needs Linux and bash 4.4 or newer, but this is $(uname -s) with bash $BASH_VERSION.
These commands need only Rust and Node. They test the codec and the core, and let two peers talk through the tracker:

  cargo test -p easypeers-proto -p easypeers-core --all-features
  cargo build -p tracker -p peer && node tests/smoke.mjs target/debug
END
  exit 2
fi

default_steps=(build format javascript wasm browser readme rust)
ci_steps=(clippy simulator rust-rest deploy browser-rest packages network)
full_steps=(browser-slow simulator-hostile simulator-seeds book crates features fresh semver wasm-build slow faults reach offices lossy simulator-1000 viewers-1000 seeds interleavings sweep workloads workloads-real large-room fuzz windows macos readme-release install static)
# These only compute and have no deadlines. Unless steps are named, they run in the time that the others spend waiting.
idle_steps=(clippy simulator simulator-hostile)

# The Rust tests for the step `rust-rest`. All others are in `rust`.
slow_rust_tests='package(simulate) | binary(load)
  | (package(e2e) & test(/^(cluster|mesh::(bulk|heal|order|rogue))::/))
  | (package(easypeers) & test(/^(driver::tests::(rogue|simulated::(attacks|slow|stale|sweep|switching|workloads))|link::native::tests::files)::/))
  | (package(easypeers-core) & test(/^(election|direct::tests::network|mesh::tests::(healing|order|rooms)|peer::(tests::(crowds|host)|world))::|^peer::tests::[^:]*$/))'

declare -A about=(
  [quick]='format, lints and tests of the files that are not committed, or else of the last commit'
  [repeat]='the changed test files, 20 times under load; tests/runner/repeat.sh has its variables'
  [build]='the programs that the other steps run; meanwhile, Debian and npm packages are installed'
  [build-tests]='the Rust tests, compiled while the steps before them run'
  [format]='rustfmt, the width of comments, names of closure arguments, and shellcheck'
  [clippy]='lints, and what each library may depend on'
  [javascript]='ESLint and tsc'
  [wasm]='the committed browser package is up to date and small enough'
  [rust]='unit, property and integration tests, and the fuzz corpus'
  [rust-rest]='long simulations, workloads, several trackers over Redis, large meshes, and doctests'
  [simulator]='meshes in virtual time, and one whose hostile members use all floods at once'
  [deploy]='the files of deploy/ and the workflows, then real proxies, Prometheus and coturn'
  [browser]="peers in Chromium and Node, and the tracker's page"
  [browser-rest]='most other files of tests/browser: the table of promises, Firefox, WebKit, real clients and releases'
  [packages]='the npm packages as their users get them'
  [network]='peers over slow and lossy links, and behind NATs'
  [readme]="the README's first commands, with the programs of this build"
  [browser-slow]='crowds of tabs: busy rooms, large bursts, Trystero and the demo peers'
  [simulator-hostile]='each attack of hostile members by itself, in virtual time'
  [simulator-seeds]='the median and the worst of twenty seeds, for each limit of the simulator'
  [book]='the manual as a site, and its links'
  [crates]='documentation and packages of the libraries, and their tests without the feature compat'
  [features]='each cargo feature builds alone'
  [fresh]='the Rust tests and automatic HTTPS with the newest dependencies, as an application gets them'
  [semver]='the public API of the crate easypeers has all that the last release had'
  [wasm-build]='compiles and lints the browser package'
  [slow]='100 kills of the store, and the *.full.mjs of tests/browser, which need more programs'
  [faults]='each fault of a cluster behind Caddy, while rooms talk and save'
  [reach]='every pair of NATs and firewalls, with the built-in relay and coturn'
  [offices]='WebTorrent clients in two offices behind NATs, with and without --nearby prefer'
  [lossy]='latency and file rates of browsers on slow and lossy networks, and the round trips of a join'
  [simulator-1000]='the same meshes with 1,000 peers'
  [seeds]='20,000 rooms with mishaps in the core, 3,000 with passes, and 200 with the driver, in virtual time'
  [interleavings]='every interleaving of the choice of the host, within wider bounds'
  [viewers-1000]='1,000 viewers join one writer, in virtual time and with twenty seeds'
  [sweep]='every duration of every mishap, and 10,000 rooms with overlapping mishaps, in paused time'
  [workloads]='honest uses at their full size against the real tracker, in paused time'
  [workloads-real]='the same uses with real programs, for half a minute each'
  [large-room]='40 real peers join, broadcast and write at once, and then three tenths are killed'
  [fuzz]='every fuzz target for 15 s'
  [windows]='the programs for Windows under Wine, with Linux peers and a browser'
  [macos]='the programs pass the type checker for macOS'
  [readme-release]="the README's first commands as they stand, each with its own build"
  [install]='npm install, cargo install and cargo add from git, and an application in Next.js'
  [static]='static programs in an empty root, and the files of a release'
)

pyjwt=(/usr/lib/python3/dist-packages/{jwt,cryptography})

# The Debian package of each program or file that a test needs.
declare -A debian=(
  ["${CHROMIUM:-/usr/bin/chromium}"]=chromium
  ["${FIREFOX:-/usr/bin/firefox-esr}"]=firefox-esr
  ["${pyjwt[0]}"]=python3-jwt
  ["${pyjwt[1]}"]=python3-cryptography
  [/usr/sbin/nginx]=nginx-light
  [/usr/share/doc/busybox-static]=busybox-static
  [c++]=g++
  [caddy]=caddy
  [certutil]=libnss3-tools
  [curl]=curl
  [ensurepip]=python3-venv
  [faketime]=faketime
  [git]=git
  [ip]=iproute2
  [mkfs.exfat]=exfatprogs
  [mount.exfat-fuse]=exfat-fuse
  [nft]=nftables
  [openssl]=openssl
  [pebble]=pebble
  [promtool]=prometheus
  [redis-server]=redis-server
  [shellcheck]=shellcheck
  [systemd-analyze]=systemd
  [tini]=tini
  [tmux]=tmux
  [turnserver]=coturn
  [unzip]=unzip
  [WebKitWebDriver]=webkit2gtk-driver
  [Xvfb]=xvfb
)

# The default steps run without these.
for_slower_steps=("${FIREFOX:-/usr/bin/firefox-esr}" /usr/sbin/nginx /usr/share/doc/busybox-static c++ caddy certutil ensurepip faketime
  mkfs.exfat mount.exfat-fuse pebble promtool "${pyjwt[@]}" WebKitWebDriver Xvfb)

target=${CARGO_TARGET_DIR:-target}
[[ $target == /* ]] || target=$PWD/$target
browsers=("${CHROMIUM:-/usr/bin/chromium}" "${FIREFOX:-/usr/bin/firefox-esr}")

# Debian leaves this out for users who are not root.
export PATH=$PATH:/usr/sbin:$target/nextest-tool/bin:$target/compose-tool/bin

# Optimised as a whole, what is published behaves the same, some minutes later.
export CARGO_PROFILE_DIST_LTO=off

# ---------------------------------------------------------------- what steps need

is_root() { [ "$(id -u)" -eq 0 ]; }
may_be_root() { is_root || sudo -n true 2>/dev/null; }

has() {
  case $1 in
    /*) [ -e "$1" ] ;;
    ensurepip) python3 -c 'import ensurepip' 2>/dev/null ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

# Prints the Debian packages of those programs that are missing.
missing() {
  local program
  for program in "$@"; do has "$program" || echo "${debian[$program]}"; done | sort | xargs
}

install_debian_packages() {
  local packages root=()
  read -ra packages <<<"$(missing "${wanted[@]}")"
  [ ${#packages[@]} -gt 0 ] || return 0
  if ! has apt-get || ! may_be_root; then
    echo "cannot install ${packages[*]}: tests that need them will be skipped"
    return 0
  fi
  is_root || root=(sudo)
  "${root[@]}" apt-get update -q &&
    "${root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -y -q "${packages[@]}"
}

node_modules() { # FOLDER...
  local folder
  for folder in "$@"; do
    cmp -s "$folder/package-lock.json" "$folder/node_modules/.installed" ||
      (cd "$folder" && npm ci --ignore-scripts --no-audit --no-fund && cp package-lock.json node_modules/.installed) || return
  done
}

# Notes for the table that a step leaves something out.
skipped() { echo "$*" | tee -a "$notes"; }

# Whether a part of a step can run.
can_run() { # PART PROGRAM...
  local packages
  packages=$(missing "${@:2}")
  [ -n "$packages" ] || return 0
  skipped "$1, for lack of $packages"
  return 1
}

# Runs a part of a step. If it fails, the step goes on and fails at its end.
part() { "$@" || echo "This part failed: $(tee -a "$failures" <<<"${*:1:12}")"; }

# What cargo builds. The default steps need neither the simulator, nor the examples, nor the tools in tests/Cargo.toml.
workspace=(--workspace --exclude simulate) examples=()
build_everything() { workspace=(--workspace --features e2e/tools) examples=(--examples); }

# Builds the programs, unless the step `build` has. One small test is among the targets, because cargo would otherwise choose other
# features than it does for the tests, and build the dependencies again.
build() {
  [ -e "$scratch/build.passed" ] || cargo build --locked "${workspace[@]}" --lib --bins --test fuzz-replay "${examples[@]}" "$@"
}

is_among() { [[ " ${*:2} " == *" $1 "* ]]; }

# shellcheck source=tests/runner/cargo.sh
. tests/runner/cargo.sh
# shellcheck source=tests/runner/node.sh
. tests/runner/node.sh

browser_step() { # STEP PROGRAM...
  local names
  can_run all "${@:2}" || return 0
  build --quiet
  mapfile -t names < <(browser_tests_in "$1")
  [ ${#names[@]} -gt 0 ] || { echo "The step $1 has no test file." && return 1; }
  browser_tests "${names[@]}"
}

package_tests() { # TRACKER
  node_modules tests/browser tests/packages
  ADDON=$target/debug/libeasypeers_node.so TRACKER=$1 PROFILE=dev bash deploy/packages.sh "$target/packages"
  PACKAGES=$target/packages node_tests 1 tests/packages/*.test.mjs
}

# ---------------------------------------------------------------- steps of every change

# shellcheck source=tests/runner/quick.sh
. tests/runner/quick.sh
# shellcheck source=tests/runner/repeat.sh
. tests/runner/repeat.sh

step_build() {
  {
    install_debian_packages
    node_modules "${npm_folders[@]}"
  } >"$scratch/install" 2>&1 &
  part build
  wait $! || { cat "$scratch/install" && false; }
  grep '^cannot install' "$scratch/install" || true
}

step_build-tests() { cargo build --quiet --locked "${workspace[@]}" --tests; }

step_format() {
  part cargo fmt --all --check
  part rustfmt --edition 2024 --check tests/bench/gossip/src/main.rs
  if can_run 'comments and names' git; then part node tests/style.mjs; fi
  can_run 'shell scripts' shellcheck || return 0
  local scripts
  mapfile -t scripts < <(find deploy peer tests -name node_modules -prune -o -name target -prune -o -path tests/bench/load -prune -o -name '*.sh' -print)
  part shellcheck -x "${scripts[@]}" deploy/debian/* .ci/run
}

step_clippy() {
  part cargo clippy --workspace --features e2e/tools --all-targets --locked -- -D warnings
  part bash tests/crates.sh dependencies
}

step_javascript() {
  bash tests/js/check.sh
}

step_wasm() {
  bash deploy/wasm.sh check
}

# These tests mostly wait, so more of them fit on a core than of the slow ones.
step_rust() { NEXTEST_TEST_THREADS=${NEXTEST_TEST_THREADS:-$((5 * $(nproc)))} rust_tests "not ($slow_rust_tests)"; }

step_rust-rest() {
  part rust_tests "$slow_rust_tests"
  part cargo_test "${workspace[@]}" --no-fail-fast --doc
}

step_simulator() { bash tests/simulate.sh; }

# Debian 12 has only version 1 of Compose, which cannot read our files.
has_compose() { [[ $(docker-compose version --short 2>/dev/null) =~ ^[^1] ]]; }

step_deploy() {
  local chosen='test(deploy::) - test(deploy::faults::full::)'
  if can_run 'checks of the files' ensurepip promtool systemd-analyze; then
    part bash tests/deploy/files.sh
  fi
  if can_run 'tests with real servers' /usr/sbin/nginx caddy curl faketime promtool redis-server systemd-analyze turnserver; then
    is_root || skipped 'faults of a cluster, because only root may make network namespaces'
    has_compose || ! has micromamba || micromamba create -y -q -p "$target/compose-tool" -c conda-forge docker-compose || true
    if ! has_compose; then
      skipped 'the resolved Compose files, for lack of docker-compose 2.24 or newer'
      chosen+=' - test(deploy::compose::)'
    fi
    part nextest --test it --run-ignored only -E "$chosen"
  fi
}

step_browser() { browser_step browser "${browsers[0]}"; }

step_browser-rest() { browser_step browser-rest "${browsers[@]}" "${pyjwt[@]}" certutil redis-server turnserver WebKitWebDriver Xvfb; }

step_packages() {
  can_run all "${browsers[0]}" WebKitWebDriver Xvfb || return 0
  build --quiet
  package_tests "$target/debug/tracker"
}

step_network() {
  local status=0
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all "${browsers[0]}" ip nft openssl turnserver || return 0
  node_modules tests/browser tests/net
  bash tests/net/run.sh --small --seed "$TEST_SEED" || status=$?
  [ "$status" -eq 77 ] || part bash tests/net/speed.sh --small --seed "$TEST_SEED"
  [ "$status" -eq 77 ] || part bash tests/net/reach.sh --small
  [ "$status" -eq 77 ] || return "$status"
  skipped 'all, because this machine cannot make network namespaces with TAP devices'
}

step_readme() {
  can_run all curl || return 0
  build --quiet
  part bash tests/readme.sh "$target/debug"
  part node tests/smoke.mjs "$target/debug"
}

# ---------------------------------------------------------------- steps of --full

step_browser-slow() { browser_step browser-slow "${browsers[0]}" redis-server; }

step_simulator-hostile() { bash tests/simulate.sh --hostile; }

step_simulator-seeds() { bash tests/simulate.sh --seeds; }

step_book() {
  bash deploy/book.sh
}

step_crates() {
  part bash tests/crates.sh packages
  # As applications get it, without the feature `compat`, which other packages turn on.
  part cargo_test -p easypeers --lib
  local slow
  mapfile -t slow < <(bash tests/runner/slow.sh)
  part cargo_test -p easypeers --lib -- --ignored "${slow[@]}"
}

step_features() {
  bash tests/crates.sh features
}

# An application resolves our dependencies itself, without our lock file. This works in a copy, which shares the history for the tests of releases.
step_fresh() {
  local copy=$target/fresh/source
  can_run all git || return 0
  install_nextest
  rm -rf "$copy"
  git clone --quiet --shared . "$copy"
  git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$copy"
  cd "$copy" || return
  local -x CARGO_TARGET_DIR=$target/fresh/target
  cargo update
  part rust_tests 'not (package(simulate) | binary(load))'
  can_run 'automatic HTTPS' pebble || return 0
  part nextest --test it --run-ignored all -E 'test(deploy::acme::)'
}

step_semver() {
  can_run all git || return 0
  bash tests/crates.sh semver
}

step_wasm-build() {
  part bash deploy/wasm.sh lint
  PACKAGE=$scratch/pkg part bash deploy/wasm.sh
}

step_slow() {
  part special_tests "${workspace[@]}" --test it -- store::
  if can_run 'files on exFAT' mkfs.exfat mount.exfat-fuse; then
    part special_tests "${workspace[@]}" --test it -- --nocapture files::
  fi
  can_run all ensurepip "${browsers[@]}" redis-server turnserver WebKitWebDriver Xvfb || return 0
  if [ -z "${AQUATIC_WS:-}" ]; then
    part cargo install aquatic_ws --version 0.9.0 --locked --debug --no-default-features --root "$target/aquatic"
    export AQUATIC_WS=$target/aquatic/bin/aquatic_ws
  fi
  build --quiet
  node_modules tests/browser
  node_tests "${BROWSER_JOBS:-2}" tests/browser/*/*.full.mjs
}

step_faults() {
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all caddy ip nft redis-server || return 0
  nextest --test it --run-ignored only -E 'test(deploy::faults::full::)'
}

step_reach() {
  local status=0
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all "${browsers[@]}" certutil ip nft openssl turnserver || return 0
  node_modules tests/browser tests/net
  bash tests/net/reach.sh || status=$?
  [ "$status" -eq 77 ] || return "$status"
  skipped 'all, because this machine cannot make network namespaces'
}

step_offices() {
  local status=0
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all ip nft || return 0
  node_modules tests/browser
  bash tests/net/offices.sh || status=$?
  [ "$status" -eq 77 ] || return "$status"
  skipped 'all, because this machine cannot make network namespaces'
}

step_lossy() {
  local status=0
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all "${browsers[0]}" ip nft turnserver || return 0
  node_modules tests/browser tests/net
  bash tests/net/lines.sh --seed "$TEST_SEED" || status=$?
  [ "$status" -eq 77 ] || part bash tests/net/run.sh --rtt 300 --mode join
  [ "$status" -eq 77 ] || return "$status"
  skipped 'all, because this machine cannot make network namespaces with TAP devices'
}

step_simulator-1000() { bash tests/simulate.sh --full; }

step_viewers-1000() { cargo_test --release -p easypeers-core --lib a_thousand_viewers -- --ignored --nocapture; }

step_seeds() {
  local first=$((20000 * (TEST_SEED - 1)))
  LIFE_SEEDS=$first..$((first + 20000)) part cargo_test --release -p easypeers-core --lib nothing_saved_is_lost -- --include-ignored
  PASS_SEEDS=$first..$((first + 3000)) part cargo_test --release -p easypeers-core --lib the_same_holds_while_passes -- --include-ignored
}

step_interleavings() { special_tests --release -p easypeers-core --lib election:: -- --nocapture; }

step_sweep() {
  SWEEP=1 SEARCH=10000 cargo test --locked --release -p easypeers --lib sweep:: -- --include-ignored --skip sweep::replay --test-threads 1
}

step_workloads() {
  install_nextest
  WORKLOADS=full cargo nextest run --locked --release -p easypeers --lib --run-ignored all --no-capture workloads::
}

step_workloads-real() {
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all ip "${browsers[0]}" || return 0
  node_modules tests/browser
  cargo build --locked --release -p tracker -p easypeers-node
  local -x TRACKER_BIN=$target/release/tracker NODE_ADDON=$target/release/libeasypeers_node.so
  part node tests/bench/browser/workloads.mjs developer service lobby lecture office rooms lesson school
  part node tests/bench/browser/workloads.mjs developer lecture --accounts
}

step_large-room() {
  is_root || { skipped 'all, because only root may make network namespaces' && return; }
  can_run all ip || return 0
  node_modules tests/browser
  build --quiet
  node tests/bench/browser/large-room-bench.mjs 40 --rest 3
}

step_fuzz() {
  can_run all c++ || return 0
  FUZZ_SEED=$TEST_SEED bash tests/fuzz.sh 15
}

step_windows() {
  may_be_root || { skipped 'all, because only root may install the cross compiler and Wine' && return; }
  can_run all "${browsers[0]}" || return 0
  node_modules tests/browser
  build --quiet
  bash tests/windows.sh run
}

step_macos() {
  may_be_root || has rustup || { skipped 'all, because only root may install the sources of the standard library' && return; }
  bash tests/macos.sh
}

step_readme-release() {
  can_run all curl || return 0
  bash tests/readme.sh
}

step_install() {
  can_run all git "${browsers[0]}" || return 0
  node_modules tests/browser
  build --quiet
  node_tests 1 tests/install/{git,next}.test.mjs
}

step_static() {
  may_be_root || { skipped 'all, because only root may change the root directory' && return; }
  can_run all curl "${browsers[0]}" /usr/share/doc/busybox-static || return 0
  bash tests/deploy/static.sh "$target/static-programs"
  PROGRAMS=$target/static-programs part bash deploy/release.sh "$target/release-files"
  build --quiet
  package_tests "$target/static-programs/tracker"
}

# ---------------------------------------------------------------- the run

list() {
  local step
  for step in "$@"; do printf '  %-19s%s\n' "$step" "${about[$step]}"; done
}

steps=() all=("${default_steps[@]}") may_skip=yes share=1 shares=1 seed=1
for argument in "$@"; do
  case $argument in
    --ci) all=("${default_steps[@]}" "${ci_steps[@]}") ;;
    --full) all=("${default_steps[@]}" "${ci_steps[@]}" "${full_steps[@]}") seed=$((RANDOM + 2)) ;;
    --no-skip) may_skip= ;;
    --part=[1-9]/[1-9]) IFS=/ read -r share shares <<<"${argument#--part=}" ;;
    --list | --help | -h)
      echo 'usage: bash tests/run.sh [--ci|--full] [--no-skip] [--part=N/M] [STEP...]'
      echo 'While you work:' && list quick repeat
      echo 'Default steps:' && list "${default_steps[@]}"
      echo 'With --ci also:' && list "${ci_steps[@]}"
      echo 'With --full also:' && list "${full_steps[@]}"
      exit 0
      ;;
    *)
      if [ -z "$argument" ] || [ -z "${about[$argument]:-}" ]; then
        echo "tests/run.sh: there is no step or option \"$argument\"; --list names them" >&2
        exit 2
      fi
      steps+=("$argument")
      ;;
  esac
done
if [ ${#steps[@]} -gt 0 ]; then idle_steps=(); else steps=("${all[@]}"); fi
if [ "$share" -gt "$shares" ]; then
  echo "tests/run.sh: there is no part $share of $shares; parts are counted from 1" >&2
  exit 2
fi
for index in "${!steps[@]}"; do
  [ "${steps[index]}" = build ] || [ $(((index + shares - 1) % shares + 1)) -eq "$share" ] || unset 'steps[index]'
done
steps=("${steps[@]}")
[ ${#steps[@]} -gt 0 ] || { echo 'This part has no steps.' && exit; }
wanted=() npm_folders=(deploy/js tests/{js,browser})
for step in "${steps[@]}"; do
  ! is_among "$step" quick "${default_steps[@]}" || continue
  for_slower_steps=() npm_folders=(deploy/js tests/{js,browser,packages,net})
  build_everything
done
[ "${steps[*]}" != build ] || build_everything
# The browser tests mostly wait, and leave time for the compiler.
if [ "${steps[0]}" = build ] && is_among rust "${steps[@]}"; then
  steps=(build build-tests "${steps[@]:1}") idle_steps+=(build-tests)
fi
for program in "${!debian[@]}"; do is_among "$program" "${for_slower_steps[@]}" || wanted+=("$program"); done
has cargo || { echo 'tests/run.sh: cargo is missing; install Rust with rustup' >&2 && exit 2; }
[[ $(node --version 2>/dev/null) =~ ^v([0-9]+) && ${BASH_REMATCH[1]} -ge 26 ]] || { echo 'tests/run.sh: install Node 26 or newer' >&2 && exit 2; }

export TEST_SEED=${TEST_SEED:-$seed}
if ! [[ $TEST_SEED =~ ^[1-9][0-9]{0,8}$ ]]; then
  echo "tests/run.sh: TEST_SEED is \"$TEST_SEED\", but must be a number from 1 to 999999999" >&2
  exit 2
fi
export PROPTEST_RNG_SEED=$TEST_SEED LIFE_SEEDS=${LIFE_SEEDS:-$((300 * (TEST_SEED - 1)))..$((300 * TEST_SEED))}
echo "TEST_SEED=$TEST_SEED"

scratch=$(mktemp -d)
export TEST_TIMES=$scratch/times
declare -A idle_jobs=()
finish() {
  local job
  for job in "${idle_jobs[@]}"; do kill -- "-$job" 2>/dev/null; done
  rm -rf "$scratch"
}
trap finish EXIT
# Where a tracker with --turn keeps its secret.
export XDG_STATE_HOME=$scratch/state
trap 'exit 130' INT TERM
[ "${steps[0]}" = build ] || install_debian_packages || exit

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }

row() { printf '%-18s%7s%8s  %s\n' "$@"; }

# The times of a Rust module are the sums of its tests, which may have run side by side.
print_test_times() {
  [ -s "$TEST_TIMES" ] || return 0
  printf '\n%7s%8s  %s\n' 'wall s' 'CPU s' 'test file or module, if it took a second or more'
  awk 'NF == 4 { wall[$4] += $1; cpu[$4] += $2 + $3 }
    END { for (name in wall) if (wall[name] >= 1) printf "%7.0f%8.0f  %s\n", wall[name], cpu[name], name }' "$TEST_TIMES" | sort -n
}

# Leaves its row of the table in a file, and another file unless it has failed.
run_step() { # STEP
  local step=$1 began=$SECONDS result=ok status user system TIMEFORMAT='%0U %0S'
  printf '\n== %s: %s (after %s)\n' "$step" "${about[$step]}" "$(clock "$SECONDS")"
  notes=$scratch/$step.notes failures=$scratch/$step.failures
  : >"$notes"
  : >"$failures"
  # The Rust tests note there what they skip, and fail if a program is missing. See tests/needs.
  export TEST_SKIPS=$notes
  # Not in a condition, where bash would ignore `set -e`.
  # The outer subshell keeps an idle step that ends meanwhile out of this step's CPU time.
  (time { (
    set -e
    # In a terminal, the programs keep their colours and progress bars.
    [ -t 1 ] || exec > >(tee "$scratch/$step.output") 2>&1
    "step_$step"
  ) 2>&3 3>&-; }) 3>&2 2>"$scratch/$step.cpu"
  status=$?
  [ ! -s "$notes" ] || result="SKIPPED $(sort -u "$notes" | paste -sd ';')"
  if [ "$status" -ne 0 ] || [ -s "$failures" ]; then
    result="FAILED $(paste -sd ';' "$failures")"
  elif [ ! -s "$notes" ] || [ -n "$may_skip" ]; then
    : >"$scratch/$step.passed"
  fi
  read -r user system < <(tail -n 1 "$scratch/$step.cpu")
  row "$step" "$(clock $((SECONDS - began)))" "$(clock $((user + system)))" "$result" >"$scratch/$step.row"
}

# A CI service may show only the end of a long log, so the reason for a failure is printed again there. Node and nextest list their
# failures below a heading. Of other programs, the last lines before the failure are shown.
repeat_failure() { # STEP
  local output=$scratch/$1.output
  [ -e "$output" ] && grep -q FAILED "$scratch/$1.row" || return 0
  printf '\n== why %s failed\n' "$1"
  # Node's list leaves out an error that was thrown after its test had ended.
  grep -a -m 5 '^ℹ Error: ' "$output"
  grep -a -m 2 -A 40 -E 'failing tests:|^ +Summary .* (failed|timed out)' "$output" ||
    grep -a -m 2 -B 40 '^This part failed: ' "$output" || tail -n 40 "$output"
}

start_idle_step() { # STEP
  # A process group, so that it can be ended as a whole.
  set -m
  (
    job=$BASHPID
    # The step `rust` waits for its build, which therefore must not starve on a busy machine.
    [ "$1" = build-tests ] || chrt --idle --pid 0 "$job" || renice -n 19 -p "$job"
    # Cargo locks the folder in which it compiles, and the other steps need theirs.
    [ "$1" != clippy ] || export CARGO_TARGET_DIR=$target/clippy
    run_step "$1"
  ) </dev/null >"$scratch/$1.log" 2>&1 &
  idle_jobs[$1]=$!
  set +m
}

for step in "${steps[@]}"; do
  is_among "$step" "${idle_steps[@]}" || run_step "$step"
  [ "$step" = build ] || continue
  for idle in "${idle_steps[@]}"; do
    ! is_among "$idle" "${steps[@]}" || start_idle_step "$idle"
  done
done
for step in "${!idle_jobs[@]}"; do
  wait "${idle_jobs[$step]}"
  unset "idle_jobs[$step]"
  cat "$scratch/$step.log"
done

print_test_times
for step in "${steps[@]}"; do repeat_failure "$step"; done

failed=()
echo
row step wall CPU result
for step in "${steps[@]}"; do
  cat "$scratch/$step.row"
  [ -e "$scratch/$step.passed" ] || failed+=("$step")
done
row total "$(clock "$SECONDS")" "$(clock "$(awk '{ sum += $1 + $2 } END { print sum }' "$scratch"/*.cpu)")" "with seed $TEST_SEED"
echo
if [ ${#failed[@]} -gt 0 ]; then
  echo "Failed. To run these steps again: TEST_SEED=$TEST_SEED bash tests/run.sh ${failed[*]}"
  exit 1
fi
echo 'Passed.'
