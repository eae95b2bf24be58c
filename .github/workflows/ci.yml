# The same as on any machine: `bash tests/run.sh --ci`, and once a week with `--full`. On Windows and macOS, the README's first commands.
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

jobs:
  test:
    name: Every test
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    container:
      image: node:22-bookworm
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
          curl -fsS https://sh.rustup.rs | sh -s -- -y --profile minimal --component clippy,rustfmt
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - name: Run the tests
        env:
          FULL: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'yes' || '' }}
        run: |
          git config --global --add safe.directory "$PWD"
          bash tests/run.sh --no-skip --ci ${FULL:+--full}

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
      - name: Build the programs and the addon for Node
        run: cargo build --locked -p tracker -p peer -p easypeers-node
      - name: Two peers talk through the tracker
        run: node tests/smoke.mjs target/debug
      - name: Tests of the codec and the core
        run: cargo test --locked -p easypeers-proto -p easypeers-core --all-features
