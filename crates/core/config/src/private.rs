//! Atomic writes of files that only their owner can read.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Writes a file with mode 0600. After a failure, the previous file remains.
///
/// # Errors
/// An I/O error.
pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let temporary = path.with_file_name(name);
    // The rename replaces the file in one step, so a reader never sees a part of the text.
    let written = write_new(&temporary, text).and_then(|()| std::fs::rename(&temporary, path));
    if written.is_err() {
        // The file may not exist. The caller gets the first error.
        let _ = std::fs::remove_file(&temporary);
    }
    written
}

/// Creates a file with mode 0600. An existing file stays unchanged, even if another process creates it at the same time.
///
/// # Errors
/// An I/O error. Its kind is `AlreadyExists` if the file exists.
pub(crate) fn create_private(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{:016x}.new", rand::random::<u64>()));
    let temporary = path.with_file_name(name);
    // The link gets a complete file, and the system never replaces a file by a link.
    let created = write_new(&temporary, text).and_then(|()| std::fs::hard_link(&temporary, path));
    // The file may not exist. The caller gets the first error.
    let _ = std::fs::remove_file(&temporary);
    created
}

fn write_new(path: &Path, text: &str) -> io::Result<()> {
    // The mode applies at the creation, so no other user can open the file in between.
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
