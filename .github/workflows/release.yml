# A tag such as v0.2.0 publishes that version: programs and packages for each platform, npm packages, crates and images. All of it is
# made by deploy/release.sh and deploy/packages.sh, which run on any machine.
#
# Needs the environment `release` with the secret CARGO_REGISTRY_TOKEN. npm needs no token, but each package must name this workflow as
# its trusted publisher. npm allows that only for a package that exists, so publish the first version of each by hand, from the
# artifacts of a run. Then run the job `publish` again: it leaves out what is already published.
# Add the trusted publishers just before the second release, because one expires unless it publishes within two days. Allow
# `npm publish` in each, since a new one allows only `npm stage publish`.
#
# The manual goes to GitHub Pages. In the repository's settings, choose GitHub Actions as the source of Pages, and let tags deploy to the
# environment `github-pages`.
name: Release
on:
  push:
    tags: ['v*']

permissions: {}

concurrency:
  group: release
  cancel-in-progress: false

env:
  # The version in deploy/Dockerfile, which CI tests.
  RUSTUP_TOOLCHAIN: 1.100.1
  # The native packages that `easypeers` names on npm: the list of the job `build`, and those for musl.
  PLATFORMS: linux-x64-gnu linux-x64-musl linux-arm64-gnu linux-arm64-musl darwin-x64 darwin-arm64 win32-x64

jobs:
  check:
    name: Version and address
    runs-on: ubuntu-24.04
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
          fetch-depth: 0
      - name: Cargo.toml names this tag and this repository
        run: |
          grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -qx "repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\"" Cargo.toml
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: The crate easypeers breaks nothing that the version number does not allow
        run: |
          last=$(git describe --tags --abbrev=0 --match 'v*' HEAD^) || {
            echo 'There is no version before this one.'
            exit
          }
          cargo +stable install cargo-semver-checks --locked
          cargo semver-checks --baseline-rev "$last" -p easypeers

  build:
    name: ${{ matrix.platform }}
    needs: check
    strategy:
      matrix:
        include:
          # The addon needs a C library that is as new as the symbols it uses, so the image decides where it runs.
          - { platform: linux-x64-gnu, runner: ubuntu-24.04, image: 'node:26-bookworm' }
          - { platform: linux-arm64-gnu, runner: ubuntu-24.04-arm, image: 'node:26-bookworm' }
          - { platform: darwin-x64, runner: macos-15-intel }
          - { platform: darwin-arm64, runner: macos-15 }
          - { platform: win32-x64, runner: windows-2025 }
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.image }} # zizmor: ignore[unpinned-images]
    permissions:
      contents: read
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Install Rust and what the Linux packages need
        if: runner.os == 'Linux'
        run: |
          apt-get update
          apt-get install --yes busybox-static musl-tools
          curl -fsS https://sh.rustup.rs | sh -s -- -y --default-toolchain "$RUSTUP_TOOLCHAIN" --profile minimal
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
          git config --global --add safe.directory "$PWD"
      - name: Install Rust
        if: runner.os != 'Linux'
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Programs, Debian package and list of components
        if: runner.os == 'Linux'
        run: bash deploy/release.sh files
      - name: npm packages and crates
        run: bash deploy/packages.sh packages
      - name: The addon loads with glibc 2.34
        if: runner.os == 'Linux'
        run: |
          newest=$(objdump -T target/dist/libeasypeers_node.so | grep -o 'GLIBC_[0-9][0-9.]*' | sort -V | tail -n 1)
          printf '%s\n' "$newest" GLIBC_2.34 | sort -V --check
      - name: npm package for Alpine
        if: runner.os == 'Linux'
        env:
          GNU: ${{ matrix.platform }}
        run: |
          bash peer/node/musl.sh musl.node
          PLATFORM=${GNU/gnu/musl} node deploy/npm/pack.mjs musl musl.node
          mv musl/easypeers-linux-*.tgz packages/
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: ${{ matrix.platform }}
          path: |
            files
            packages

  publish:
    name: Publish
    needs: build
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      packages: write
      # npm's trusted publishing, and its proof of where a package was built.
      id-token: write
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          path: built
      - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      # First, because a draft can be taken back, and what follows cannot.
      - name: GitHub
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          cat built/*/files/SHA256SUMS >SHA256SUMS
          rm built/*/files/SHA256SUMS
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
            gh release create "$GITHUB_REF_NAME" --draft --title "$GITHUB_REF_NAME" --notes-file CHANGELOG.md
          gh release upload "$GITHUB_REF_NAME" --clobber SHA256SUMS built/*/files/*
      - name: npm
        run: |
          version=${GITHUB_REF_NAME#v}
          publish() {
            name=$(tar -xzOf "$1" package/package.json | jq -r .name)
            [ "$(npm view "$name@$version" version 2>/dev/null)" = "$version" ] || npm publish --provenance --access public "./$1"
          }
          # The native parts first: nobody should get a package without its own.
          main="easypeers-$version.tgz easypeers-tracker-$version.tgz"
          for file in built/*/packages/*.tgz; do
            [[ " $main " == *" $(basename "$file") "* ]] || publish "$file"
          done
          for file in $main; do publish "built/linux-x64-gnu/packages/$file"; done
      - name: crates.io
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          for crate in easypeers-proto easypeers-core easypeers; do
            cargo info --registry crates-io "$crate@${GITHUB_REF_NAME#v}" >/dev/null 2>&1 || cargo publish --locked -p "$crate"
          done
      - name: Images
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          echo "$GITHUB_TOKEN" | docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          docker buildx create --use
          for program in tracker peer; do
            name=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/easypeers-$program
            docker buildx build --file deploy/Dockerfile --target "$program" --platform linux/amd64,linux/arm64 \
              --build-arg "EASYPEERS_REVISION=${GITHUB_SHA::12}" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --tag "$name:${GITHUB_REF_NAME#v}" --tag "$name:latest" --push .
          done
      # Last, because its notes name all of the above. Until then only maintainers can download its files.
      - name: Publish the draft
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: gh release edit "$GITHUB_REF_NAME" --draft=false

  manual:
    name: Build the manual
    needs: check
    runs-on: ubuntu-24.04
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: BOOK_REVISION=$GITHUB_REF_NAME bash deploy/book.sh site
      - uses: actions/upload-pages-artifact@7b1f4a764d45c48632c6b24a0339c27f5614fb0b # v4.0.0
        with:
          path: site
          # The first release waits for uploads to npm by hand, which can take longer than the default of one day.
          retention-days: 30

  publish-manual:
    name: Publish the manual
    needs: [manual, publish]
    runs-on: ubuntu-24.04
    environment: github-pages
    permissions:
      pages: write
      # Pages asks for proof of which workflow deploys.
      id-token: write
    steps:
      - uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
