# Tests each change. A tag such as v0.1.0 also creates a release, which needs the secret RING_RELEASE_KEY: see scripts/release --help.
name: ci

on:
  push:
    branches: ["**"]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.ref_type != 'tag' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The tests create network namespaces and start Docker daemons.
    container:
      image: rust:1.95-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the previous release.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup component add clippy rustfmt
      - run: scripts/lib/prepare-cgroups
      - run: scripts/test

  build:
    if: github.ref_type == 'tag'
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$PWD"
      - run: scripts/setup --tests
      - run: scripts/release target/files
        env:
          RING_RELEASE_KEY: ${{ secrets.RING_RELEASE_KEY }}
          RING_RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/files
          if-no-files-found: error

  # Only this job can change the repository, and it runs no code of dependencies.
  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: files
      - run: gh release create "$TAG" --repo "$GITHUB_REPOSITORY" --verify-tag --title "ring $TAG" files/*
        env:
          TAG: ${{ github.ref_name }}
          GH_TOKEN: ${{ github.token }}
