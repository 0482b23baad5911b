//! The programs of earlier releases. `scripts/previous` builds them, and `RING_PREVIOUS_RELEASE` replaces both commits.
//!
//! If a program is missing, its function reports the test as skipped.

use std::path::PathBuf;

pub fn previous() -> Option<PathBuf> {
    program(include_str!("../../../../tests/previous-release"))
}

/// A release with cluster version 4. The name of a test that uses it contains `older_release`, which selects its stage.
pub fn older() -> Option<PathBuf> {
    program(include_str!("../../../../tests/older-release"))
}

fn program(commit: &str) -> Option<PathBuf> {
    let commit = std::env::var("RING_PREVIOUS_RELEASE").unwrap_or_else(|_| commit.trim().to_owned());
    let test = std::env::current_exe().unwrap_or_default();
    let path = test.ancestors().nth(3).map(|target| target.join(format!("previous/ring-{commit}"))).filter(|path| path.is_file());
    if path.is_none() {
        ring_guard::skip(format!("an earlier release is not built: run scripts/previous {commit}"));
    }
    path
}
