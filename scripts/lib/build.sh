# shellcheck shell=bash
# The build that scripts/up and scripts/test share. After `source scripts/lib/build.sh`, other cargo commands use it too.

# Both settings shorten a first build. Set CARGO_INCREMENTAL=1 for many small changes.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-false}

# cargo keeps a separate build for each wrapper, so a build without lints never stands for one with them.
RUSTC_WORKSPACE_WRAPPER=$(realpath "$(dirname "${BASH_SOURCE[0]}")")/optimise
if clippy-driver --version >/dev/null 2>&1; then RUSTC_WORKSPACE_WRAPPER=${RUSTC_WORKSPACE_WRAPPER%/*}/clippy; fi
export RUSTC_WORKSPACE_WRAPPER

# Any test makes cargo give all dependencies the features that they have in all tests. This one builds in seconds.
build_program() { cargo build --workspace --bin ring --test devices; }
