//! The program of the previous release. `scripts/previous` builds it, and `RING_PREVIOUS_RELEASE` replaces its commit.

use std::path::PathBuf;

/// Reports the test as skipped if the program is missing.
pub fn previous() -> Option<PathBuf> {
    let stored = include_str!("../../../../tests/previous-release");
    let commit = std::env::var("RING_PREVIOUS_RELEASE").unwrap_or_else(|_| stored.trim().to_owned());
    let path = ring_guard::build_folder()
        .parent()
        .map(|target| target.join(format!("previous/ring-{commit}")))
        .filter(|path| path.is_file());
    if path.is_none() {
        ring_guard::skip("the previous release is not built: run scripts/previous");
    }
    path
}
