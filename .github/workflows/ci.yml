# The same as on any machine: `bash tests/run.sh --ci`, and once a week with `--full`, whose step `fresh` tests the newest dependencies.
# On Windows and macOS, the README's first commands.
# One more job runs real containers, which tests/run.sh does not. Once a week, another looks for advisories.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions: {}

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # The version in deploy/Dockerfile. A newer clippy may have lints that fail the run.
  RUSTUP_TOOLCHAIN: 1.100.1

jobs:
  test:
    name: Tests, part ${{ matrix.part }} of 4
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    container:
      image: node:26-bookworm
      # tests/net makes hosts of its own, in network namespaces.
      options: --privileged
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          # Tests of compatibility take the released package from the history.
          fetch-depth: 0
      - name: Install Rust
        run: |
          curl -fsS https://sh.rustup.rs | sh -s -- -y --default-toolchain "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
        with:
          key: ${{ matrix.part }}
          cache-on-failure: true
          # A weekly run builds far more than other runs need.
          save-if: ${{ github.event_name == 'push' }}
      # In ~/.cargo/bin it is cached, whereas tests/run.sh would compile it into the target folder each time.
      - name: Install cargo-nextest and Compose
        run: |
          cargo install cargo-nextest --locked --version "$(sed -n 's/^nextest_version=//p' tests/runner/cargo.sh)"
          curl -fsSL -o /usr/local/bin/docker-compose https://github.com/docker/compose/releases/download/v2.40.3/docker-compose-linux-x86_64
          chmod +x /usr/local/bin/docker-compose
      - name: Run the tests
        env:
          PART: ${{ matrix.part }}
          FULL: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'yes' || '' }}
        run: |
          git config --global --add safe.directory "$PWD"
          bash tests/run.sh --no-skip --ci ${FULL:+--full} "--part=$PART/4"

  # A new advisory has nothing to do with the change that happens to come next, so it does not fail a push.
  advisories:
    name: Security advisories of dependencies
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Install Rust and cargo-deny
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          cargo install cargo-deny --locked --debug --version "$(sed -n 's/.*cargo-deny==//p' tests/deploy/requirements.txt)"
      - name: Compare Cargo.lock with the RustSec database
        run: cargo deny --locked check advisories

  containers:
    name: Containers
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Build both images, start each Compose file, and send a message
        run: bash tests/deploy/containers.sh

  other-systems:
    name: ${{ matrix.runner }}
    strategy:
      fail-fast: false
      matrix:
        runner: [windows-2025, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Build the programs and the addon for Node
        run: cargo build --locked -p tracker -p peer -p easypeers-node
      - name: Two peers talk through the tracker
        run: node tests/smoke.mjs target/debug
      - name: Tests of the codec and the core
        run: |
          cargo test --locked -p easypeers-proto -p easypeers-core --all-features
          bash tests/runner/slow.sh | xargs cargo test --locked -p easypeers-proto -p easypeers-core --all-features --lib -- --ignored
