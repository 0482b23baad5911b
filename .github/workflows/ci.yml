# Tests each change. release.yml calls this workflow for a tag.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:
    inputs:
      all:
        description: Run all stages of scripts/test.
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.ref_type != 'tag' }}

jobs:
  test:
    name: ${{ matrix.stages }}
    strategy:
      fail-fast: false
      # The jobs of a change have the stages of .ci/run, which a test checks.
      matrix:
        stages: ${{ fromJSON(inputs.all && '["--all"]' || '["default", "small-lab", "dashboard rest-fuzz dependencies"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: ${{ inputs.all && 300 || 90 }}
    # The tests create network namespaces and start Docker daemons.
    container:
      image: rust:1.100-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v6
        with:
          # The stage `upgrades` builds the previous release. The depth 0 is the whole history.
          fetch-depth: ${{ inputs.all && '0' || '1' }}
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup component add clippy rustfmt
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # It installs the tools that Debian 12 lacks, such as an S3 server and Compose 2.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Keeps the built dependencies and the installed cargo subcommands.
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      # The patched build of RocksDB is a path dependency, which the cache above omits. It also omits the programs of the tests.
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/ring-tests
          key: native-${{ matrix.stages }}-${{ hashFiles('patches/librocksdb-sys/**', 'tests/previous-release', 'scripts/lib/install-docker', 'scripts/lib/install-applications', 'scripts/lib/newer-debian.sh') }}
          restore-keys: native-
      - run: scripts/lib/prepare-cgroups
      - if: inputs.all
        name: Install the programs of the stages with micro-VMs
        run: |
          echo 'deb http://deb.debian.org/debian bookworm-backports main' >/etc/apt/sources.list.d/backports.list
          apt-get update && apt-get install -y --no-install-recommends libcap-ng-dev libseccomp-dev clang
          apt-get install -y --no-install-recommends -t bookworm-backports qemu-system-x86
          scripts/lib/install-tool virtiofsd
          curl -fsSL -o /usr/local/bin/cloud-hypervisor \
            https://github.com/cloud-hypervisor/cloud-hypervisor/releases/download/v53.0/cloud-hypervisor-static
          chmod 755 /usr/local/bin/cloud-hypervisor
      - run: .ci/run ${{ matrix.stages }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: test-times-${{ strategy.job-index }}
          path: target/nextest/*.xml
          if-no-files-found: ignore
