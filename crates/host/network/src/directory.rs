//! The private directory of the network process.

use std::fs::{self, File, TryLockError};
use std::io::{self};
use std::ops::Deref;
use std::path::Path;

use ring_support::files::{self, NewFile};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) const SOCKET: &str = "socket";
pub(crate) const LOG: &str = "network.log";
pub(crate) const PID: &str = "pid";
pub(crate) const PORT: &str = "port";
/// The last view. The file exists from before the first change of the host until the end of the teardown.
pub(crate) const VIEW: &str = "view.json";
/// The endpoints at which the peers last answered.
pub(crate) const ENDPOINTS: &str = "endpoints.json";
/// The bridges of container engines that have had all their packet filter rules.
pub(crate) const BRIDGES: &str = "bridges.json";
/// Exists from the first time that the host has had both the tunnel and the nftables table, until the teardown.
pub(crate) const JOINED: &str = "joined";
/// The last description of the host.
pub(crate) const DESCRIPTION: &str = "description.json";
/// This file requests the teardown and the end of the process, in all releases.
pub(crate) const REMOVE: &str = "remove";
const KEY: &str = "key";

/// The open directory, with the files that only the network process has.
pub(crate) struct Directory(ring_daemon::Directory);

impl Deref for Directory {
    type Target = ring_daemon::Directory;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Directory {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        ring_daemon::Directory::open(path).map(Self)
    }

    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        ring_daemon::Directory::create(path).map(Self)
    }

    /// Locks the file `pid`. None if a network process has the lock.
    pub(crate) fn lock(&self) -> io::Result<Option<File>> {
        let file = self.append(PID)?;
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
        let store = || NewFile::create(&self.path(name))?.fill(&serde_json::to_vec(value)?)?.commit_volatile();
        store().inspect_err(|error| tracing::warn!("cannot write {name}: {error}")).is_ok()
    }

    /// Reads the private key. A missing or damaged key is replaced.
    pub(crate) fn key(&self) -> io::Result<[u8; 32]> {
        match fs::read(self.path(KEY)).map(<[u8; 32]>::try_from) {
            Ok(Ok(key)) => return Ok(key),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let key = ring_tunnel::generate_key();
        files::replace(&self.path(KEY), &key)?;
        Ok(key)
    }

    pub(crate) fn trim_log(&self) {
        self.trim(LOG);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_key_is_private_and_stable() {
        let root = tempfile::tempdir().unwrap();
        let dir = Directory::create(root.path()).unwrap();
        assert_eq!(dir.key().unwrap(), dir.key().unwrap());
        assert_eq!(fs::metadata(dir.path(KEY)).unwrap().permissions().mode() & 0o777, 0o600);
    }
}
