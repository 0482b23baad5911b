//! Builds the init as a small static program in its own target directory. The build script of `ring-runtime-vm` and the tests of
//! the init use this file.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Name of the program.
const NAME: &str = "ring-guest";

/// Purpose of the build.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum For {
    /// Release builds are small.
    Release,
    /// Test builds are fast.
    Debug,
}

/// Profile settings for `cargo --config`.
const RELEASE: &[&str] = &["opt-level='s'", "lto=true", "codegen-units=1"];
const DEBUG: &[&str] = &["debug=false"];

/// Builds the init for `target` in `dir` and returns its path. `manifest` is the manifest of this crate.
///
/// The build may download crates, because `cargo install` ignores the lock file in the outer build. `dir` must differ from the
/// target directory of the outer build, which is locked.
pub(crate) fn build(manifest: &Path, target: &str, dir: &Path, whom: For) -> Result<PathBuf, String> {
    let cargo = env::var_os("CARGO").unwrap_or_else(|| OsString::from("cargo"));
    let mut command = Command::new(cargo);
    command.args(["build", "--locked", "--bin", NAME, "--target", target]);
    let (profile, folder, settings) = match whom {
        For::Release => ("release", "release", RELEASE),
        For::Debug => ("dev", "debug", DEBUG),
    };
    command.args(["--profile", profile]);
    for setting in settings.iter().chain(&["panic='abort'", "strip='symbols'"]) {
        command.arg("--config").arg(format!("profile.{profile}.{setting}"));
    }
    command.arg("--manifest-path").arg(manifest).arg("--target-dir").arg(dir);
    // Settings of the outer build do not apply to the init, such as coverage, sanitizers or another target.
    for (name, _) in env::vars_os() {
        let name_text = name.to_string_lossy();
        let own = ["CARGO_FEATURE_", "CARGO_CFG_", "CARGO_BUILD_", "CARGO_PROFILE_", "CARGO_PKG_", "DEP_"];
        if own.iter().any(|prefix| name_text.starts_with(prefix)) || name_text == "RUSTFLAGS" || name_text == "CARGO_MAKEFLAGS" {
            command.env_remove(&name);
        }
    }
    for name in ["RUSTC_WORKSPACE_WRAPPER", "CARGO_TARGET_DIR", "LLVM_PROFILE_FILE", "RUSTDOCFLAGS", "TARGET", "HOST", "PROFILE"]
    {
        command.env_remove(name);
    }
    command.env("CARGO_ENCODED_RUSTFLAGS", "-Ctarget-feature=+crt-static");
    let output = command.output().map_err(|error| format!("cannot run cargo to build {NAME}: {error}"))?;
    if !output.status.success() {
        return Err(format!(
            "cannot build {NAME}, the init of micro-VMs, for {target}. This needs the target in the toolchain (rustup target add \
             {target}), a linker for it, its static C library (libc.a of libc6-dev), and all crates of Cargo.lock on the host \
             (run cargo fetch --locked with a network connection). Output of cargo:\n{}",
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    Ok(dir.join(target).join(folder).join(NAME))
}
