//! Detects a directory that was replaced while ring used it, for example by a disk that was mounted late.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// A path, and the directory that it named at first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownDir {
    path: PathBuf,
    identity: (u64, u64),
}

impl KnownDir {
    /// Remembers the directory at this path.
    pub fn at(path: &Path) -> io::Result<Self> {
        Self::of(path, &path.metadata()?)
    }

    /// Remembers an open directory.
    pub fn of(path: &Path, open: &std::fs::Metadata) -> io::Result<Self> {
        Ok(Self { path: std::path::absolute(path)?, identity: (open.dev(), open.ino()) })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Fails if the path names another directory now, or none.
    pub fn check(&self) -> io::Result<()> {
        let is_same = match self.path.metadata() {
            Ok(now) => (now.dev(), now.ino()) == self.identity,
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => return Err(error),
        };
        let message = || format!("{} was replaced or removed while ring used it, for example by a mount", self.path.display());
        if is_same { Ok(()) } else { Err(io::Error::new(io::ErrorKind::StaleNetworkFileHandle, message())) }
    }
}
