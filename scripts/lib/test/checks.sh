# shellcheck shell=bash disable=SC2154 # report.sh and stages.sh set the variables.
# The steps of scripts/test that have no script of their own.

tools=${XDG_CACHE_HOME:-$HOME/.cache}/ring-tests
PATH=$PATH:$tools/cargo-nextest/bin:$tools/cargo-deny/bin

# have_tool NAME VERSION: installs a cargo subcommand, unless there is one. The program of conda-forge saves minutes of compilation.
have_tool() {
    command -v "$1" >/dev/null 2>&1 && return
    echo "installing $1 $2 into $tools (once)"
    micromamba create -q -y -p "$tools/$1" -c conda-forge "$1=$2" >/dev/null 2>&1 ||
        scripts/lib/install-tool --root "$tools/$1" --version "$2" "$1"
}

# Each release of Rust changes lints and details of the format, so only the findings of the version in Cargo.toml are failures.
reject_findings() {
    local required found
    required=$(sed -n 's/^rust-version *= *"\(.*\)"/\1/p' Cargo.toml)
    found=$(rustc --version | cut -d ' ' -f 2)
    [[ $found = "$required".* ]] || unavailable "Rust $found has findings, but only those of Rust $required count" || return
    return 1
}

check_format() {
    cargo fmt --version >/dev/null 2>&1 || unavailable "rustfmt is missing: run rustup component add rustfmt" || return
    cargo fmt --all --check || reject_findings
}

# cargo repeats the warnings of a finished build.
check_lints() {
    [[ $RUSTC_WORKSPACE_WRAPPER = */clippy ]] || unavailable "clippy is missing: run rustup component add clippy" || return
    cargo build --quiet --workspace --all-targets "${features[@]}" --color never --message-format short 2>"$logs/warnings" || return
    if grep ': warning' "$logs/warnings"; then reject_findings; fi
}

# The figures of a test build mean nothing, so only the assertions count.
check_benchmark() { cargo test --quiet --workspace "${features[@]}" --bench planner >/dev/null; }

test_scripts() {
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null || unavailable "Python 3.11 or later is missing" || return
    python3 -B scripts/lib/figures/test_figures.py && python3 -B scripts/lib/test/test_stages.py
}

check_client_without_store() {
    # The tests of the lab run meanwhile, and have timeouts.
    chrt --idle 0 cargo check --quiet -p ring-orchestrator --no-default-features ${RING_SIDE_BUILDS:+"--target-dir=$RING_SIDE_BUILDS/client"} 2>&1 |
        tee "$logs/warnings" || return 1
    if cargo tree -p ring-orchestrator --no-default-features -e normal --prefix none | grep -E '^(rocksdb|librocksdb-sys|openraft) '; then return 1; fi
    if grep -q '^warning' "$logs/warnings"; then reject_findings; fi
}

check_advisories() {
    cargo deny fetch db || unavailable "cannot fetch the advisory database" || return
    cargo deny --all-features check advisories
}
