# Tests each change. release.yml calls this workflow for a tag.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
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
      # Keeps the built dependencies and the installed cargo subcommands.
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      # The patched build of RocksDB is a path dependency, which the cache above omits. It also omits the programs of the tests.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/ring-tests
          key: native-${{ hashFiles('patches/librocksdb-sys/**', 'tests/previous-release', 'scripts/check-api', 'scripts/lib/install-docker', 'scripts/lib/newer-debian.sh') }}
          restore-keys: native-
      - run: scripts/lib/prepare-cgroups
      - run: .ci/run
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: test-times
          path: target/nextest/*/junit.xml
