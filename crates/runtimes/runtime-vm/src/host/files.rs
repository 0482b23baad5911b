//! File operations that can be repeated, and their execution on threads for blocking work.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use ring_runtime::RuntimeError;
use ring_support::files::missing_ok;

/// Runs file operations on a thread for blocking work.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, RuntimeError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(io::Error::other(error)))
        .map_err(|error| RuntimeError::other(format!("micro-VM runtime: {error}")))
}

/// Creates a directory that only the agent can access. Keeps an existing one.
pub(crate) fn make_dir(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && fs::metadata(path)?.is_dir() => Ok(()),
        other => other,
    }
}

/// Deletes a file. Succeeds if it does not exist.
pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    missing_ok(fs::remove_file(path))
}
