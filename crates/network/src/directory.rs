//! The private directory of the network process.

use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) const SOCKET: &str = "socket";
pub(crate) const LOG: &str = "network.log";
pub(crate) const PORT: &str = "port";
/// The last view. The file exists from before the first change of the host until the end of the teardown.
pub(crate) const VIEW: &str = "view.json";
/// The endpoints at which the peers last answered.
pub(crate) const ENDPOINTS: &str = "endpoints.json";
/// The last description of the host.
pub(crate) const DESCRIPTION: &str = "description.json";
/// This file requests the teardown and the end of the process, in all releases.
pub(crate) const REMOVE: &str = "remove";
const KEY: &str = "key";
const MAX_LOG_BYTES: u64 = 1024 * 1024;

/// An open directory.
pub(crate) struct Directory(File);

impl Directory {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        File::open(path).map(Self)
    }

    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                fs::set_permissions(path, Permissions::from_mode(0o700))?;
            }
            other => other?,
        }
        Self::open(path)
    }

    /// A path that is short enough for a socket address. It is valid while `self` exists.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.0.as_raw_fd()).into()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.path(name).exists()
    }

    pub(crate) fn delete(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.path(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    pub(crate) fn append(&self, name: &str) -> io::Result<File> {
        File::options().append(true).create(true).mode(0o600).open(self.path(name))
    }

    /// Locks the file `pid`. None if a network process has the lock.
    pub(crate) fn lock(&self) -> io::Result<Option<File>> {
        let file = self.append("pid")?;
        match file.try_lock() {
            Ok(()) => Ok(Some(file)),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// None if the file is missing or damaged.
    pub(crate) fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.path(name)).ok()?).ok()
    }

    /// Replaces a file, and returns whether this succeeded. A full disk must not stop the network.
    pub(crate) fn store(&self, name: &str, value: &impl Serialize) -> bool {
        let stored = serde_json::to_vec(value).map_err(io::Error::from).and_then(|bytes| self.replace(name, &bytes));
        stored.inspect_err(|error| tracing::warn!("cannot write {name}: {error}")).is_ok()
    }

    fn replace(&self, name: &str, bytes: &[u8]) -> io::Result<File> {
        let temporary = format!("{name}.new");
        self.delete(&temporary)?;
        let mut file = self.append(&temporary)?;
        file.write_all(bytes)?;
        fs::rename(self.path(&temporary), self.path(name))?;
        Ok(file)
    }

    /// Reads the private key. A missing or damaged key is replaced.
    pub(crate) fn key(&self) -> io::Result<[u8; 32]> {
        match fs::read(self.path(KEY)).map(<[u8; 32]>::try_from) {
            Ok(Ok(key)) => return Ok(key),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let key = ring_tunnel::generate_key();
        self.replace(KEY, &key)?.sync_all()?;
        self.0.sync_all()?;
        Ok(key)
    }

    /// Moves the content of a full log to a second file. Errors are ignored, because their messages would extend the log.
    pub(crate) fn trim_log(&self) {
        if fs::metadata(self.path(LOG)).is_ok_and(|log| log.len() > MAX_LOG_BYTES) {
            let _ = fs::copy(self.path(LOG), self.path("network.log.1"));
            let _ = self.append(LOG).and_then(|log| log.set_len(0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_is_private_and_stable() {
        let root = tempfile::tempdir().unwrap();
        let dir = Directory::create(root.path()).unwrap();
        assert_eq!(dir.key().unwrap(), dir.key().unwrap());
        assert_eq!(fs::metadata(dir.path(KEY)).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_full_log_starts_again() {
        let root = tempfile::tempdir().unwrap();
        let dir = Directory::create(root.path()).unwrap();
        let mut log = dir.append(LOG).unwrap();
        log.set_len(MAX_LOG_BYTES + 1).unwrap();
        dir.trim_log();
        log.write_all(b"next").unwrap();
        assert_eq!(fs::read(dir.path(LOG)).unwrap(), b"next");
    }
}
