# A tag such as v0.1.0 tests, builds, signs and publishes a release. This needs the secret RING_RELEASE_KEY: see scripts/release --help.
# A manual run does the same with a temporary key, and publishes nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

env:
  RING_RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with:
      all: true

  # The builds use no cache, so that a release depends only on its commit.
  linux:
    needs: test
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      # scripts/release downloads the packages of the container image.
      - run: apt-get update && scripts/setup
      - run: scripts/release --unsigned target/files
      - uses: actions/upload-artifact@v7
        with:
          name: unsigned-${{ matrix.runner }}
          path: target/files
          if-no-files-found: error

  macos:
    needs: test
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: scripts/release --unsigned target/files
      - uses: actions/upload-artifact@v7
        with:
          name: unsigned-${{ matrix.runner }}
          path: target/files
          if-no-files-found: error

  # Only this job has the key, and it runs no code of dependencies.
  sign:
    needs: [linux, macos]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v8
        with:
          pattern: unsigned-*
          merge-multiple: true
          path: files
      - if: github.event_name == 'push'
        run: scripts/release --sign files
        env:
          RING_RELEASE_KEY: ${{ secrets.RING_RELEASE_KEY }}
      - if: github.event_name != 'push'
        run: RING_RELEASE_KEY=$(openssl genpkey -algorithm ed25519) scripts/release --sign files
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: files
          if-no-files-found: error

  # Installs the signed files as a user does, on machines that have not built them.
  smoke:
    needs: sign
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: files
      - if: runner.os == 'macOS'
        run: brew install openssl@3
      - run: sudo env PATH="$PATH" RING_INSTALL_URL="file://$PWD/files" sh files/install.sh
      - if: runner.os == 'macOS'
        run: scripts/lib/smoke-test --client /usr/local/bin/ring
      - if: runner.os == 'Linux'
        run: |
          mkdir client archive
          tar -xzf files/ring-client-*-linux-"$(uname -m)".tar.gz -C client --strip-components=1
          scripts/lib/smoke-test --node /usr/bin/ring --client client/ring
          tar -xzf files/ring-[0-9]*-linux-"$(uname -m)".tar.gz -C archive --strip-components=1
          cmp archive/bin/ring /usr/bin/ring
          image=$(docker load -q -i files/ring-*-image-"$(dpkg --print-architecture)".tar)
          docker run --rm --network none "${image##* }" ring --version

  # Only this job can change the repository, and it runs no code of dependencies.
  publish:
    if: github.event_name == 'push'
    needs: smoke
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: files
      - run: gh release create "$TAG" --repo "$GITHUB_REPOSITORY" --verify-tag --title "ring $TAG" files/*
        env:
          TAG: ${{ github.ref_name }}
          GH_TOKEN: ${{ github.token }}
