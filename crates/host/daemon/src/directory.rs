//! The private directory of a daemon.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ring_support::files::missing_ok;

const MAX_LOG_BYTES: u64 = 1024 * 1024;

/// An open directory.
pub struct Directory(File);

impl Directory {
    /// Opens a directory. Later access needs no permission for its parents.
    pub fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }

    /// Opens or creates a directory, and makes it private.
    pub fn create(path: &Path) -> io::Result<Self> {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                fs::set_permissions(path, Permissions::from_mode(0o700))?;
            }
            other => other?,
        }
        Self::open(path)
    }

    /// A path that is short enough for a socket address. It is valid while `self` exists.
    pub fn path(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.0.as_raw_fd()).into()
    }

    /// Whether a file exists.
    pub fn has(&self, name: &str) -> bool {
        self.path(name).exists()
    }

    /// Deletes a file if it exists.
    pub fn delete(&self, name: &str) -> io::Result<()> {
        missing_ok(fs::remove_file(self.path(name)))
    }

    /// Opens or creates a private file for appending.
    pub fn append(&self, name: &str) -> io::Result<File> {
        File::options().append(true).create(true).mode(0o600).open(self.path(name))
    }

    /// Moves the content of a full log to a second file. Errors are ignored, because their messages would extend the log.
    pub fn trim(&self, name: &str) {
        if fs::metadata(self.path(name)).is_ok_and(|log| log.len() > MAX_LOG_BYTES) {
            let _ = fs::copy(self.path(name), self.path(&format!("{name}.1")));
            let _ = self.append(name).and_then(|log| log.set_len(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_full_log_starts_again() {
        let root = tempfile::tempdir().unwrap();
        let dir = Directory::create(root.path()).unwrap();
        let mut log = dir.append("log").unwrap();
        log.set_len(MAX_LOG_BYTES + 1).unwrap();
        dir.trim("log");
        log.write_all(b"next").unwrap();
        assert_eq!(fs::read(dir.path("log")).unwrap(), b"next");
    }
}
