//! Decides whether a test can run on this machine, and reports it if not.
//!
//! A Rust test cannot skip itself. So it prints a line and returns, and `scripts/test` counts it as skipped. With
//! `RING_REQUIRE_LAB`, it fails instead.

mod need;

use std::fmt::Display;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub use need::{DOCKER, Need};

/// Returns whether this machine fulfils all needs. Otherwise, it calls [`skip`].
pub fn has(needs: &[Need<'_>]) -> bool {
    missing(needs).map(skip).is_none()
}

/// Describes the first need that this machine does not fulfil.
pub fn missing(needs: &[Need<'_>]) -> Option<String> {
    needs.iter().find_map(|need| need.attempt().err())
}

/// Reports that this machine lacks a requirement of the current test, or of a part of it.
///
/// # Panics
/// If `RING_REQUIRE_LAB` is set.
pub fn skip(reason: impl Display) {
    let is_required = std::env::var_os("RING_REQUIRE_LAB").is_some_and(|value| !value.is_empty());
    assert!(!is_required, "the test cannot run, but RING_REQUIRE_LAB is set: {reason}");
    not_applicable(reason);
}

/// Reports a skip that no installation could prevent, such as that of an error which this kernel never returns.
pub fn not_applicable(reason: impl Display) {
    // The harness captures `eprintln!`, and has already written `test NAME ... `. A closed stderr must not fail the test.
    let _ = std::io::stderr().write_all(format!("\nSKIPPED: {reason}\n").as_bytes());
}

/// Returns the folder with the programs of the build that the current test belongs to, such as `target/debug`.
pub fn build_folder() -> PathBuf {
    let test = std::env::current_exe().expect("the test program has a path");
    // cargo changes the depth of its intermediate files between releases, but its lock is always beside the programs.
    let folder = test.ancestors().find(|folder| folder.join(".cargo-lock").exists());
    folder.or(test.parent()).map_or_default(Path::to_owned)
}

/// Returns whether the test with this full name has a process of its own. Otherwise, it has just run the test in a new one.
/// `cargo test` shares a process between tests, and with it fail points, open files and child processes.
///
/// # Panics
/// If the test fails in the new process.
pub fn has_own_process(test: &str) -> bool {
    if std::env::var_os("NEXTEST").is_some() || std::env::var_os("RING_OWN_PROCESS").is_some() {
        return true;
    }
    let mut child = Command::new(std::env::current_exe().expect("the test program has a path"));
    child.args([test, "--exact", "--nocapture"]).env("RING_OWN_PROCESS", "1").stderr(Stdio::inherit());
    let output = child.output().expect("the test program starts again");
    let stdout = String::from_utf8_lossy(&output.stdout);
    // A wrong name selects no test, and that succeeds too.
    assert!(output.status.success() && stdout.contains(" 1 passed"), "{stdout}");
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_need_is_a_skip_or_on_request_a_failure() {
        if std::env::var_os("RING_GUARD_CHILD").is_some() {
            return assert!(has(&[Need::Program("sh")]) && !has(&[Need::Program("sh"), Need::Program("/no/program")]));
        }
        for (required, text) in [("", "SKIPPED: `/no/program` is missing"), ("1", "is set: `/no/program` is missing")] {
            let mut child = Command::new(std::env::current_exe().unwrap());
            child.args(["a_missing_need", "--nocapture"]).env("RING_GUARD_CHILD", "1").env("RING_REQUIRE_LAB", required);
            let output = child.output().unwrap();
            assert_eq!(output.status.success(), required.is_empty());
            assert!(String::from_utf8_lossy(&output.stderr).contains(text), "{output:?}");
        }
    }
}
