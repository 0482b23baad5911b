//! Atomic writes of files that only their owner can read.

use std::io::{self};
use std::path::Path;

use ring_support::files::NewFile;

/// Writes a file with mode 0600. After a failure, the previous file remains.
///
/// # Errors
/// An I/O error.
pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    stage(path, text)?.commit().map(drop)
}

/// Creates a file with mode 0600. An existing file stays unchanged, even if another process creates it at the same time.
///
/// # Errors
/// An I/O error. Its kind is `AlreadyExists` if the file exists.
pub(crate) fn create_private(path: &Path, text: &str) -> io::Result<()> {
    stage(path, text)?.commit_new()
}

fn stage(path: &Path, text: &str) -> io::Result<NewFile> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    NewFile::unique(path)?.fill(text.as_bytes())
}
