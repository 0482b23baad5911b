//! The data directory of a member: its owner, its lock and its subdirectories.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};

use ring_support::files::{self, missing_ok};
use ring_types::{ClusterId, DataFormat, MemberId};

use crate::disk::sync_marker;
use crate::{Cipher, Identity, StoreError};

const FORMAT: u32 = DataFormat::CURRENT.0;

const IDENTITY: &str = "identity";
/// Name of the identity file while a cluster is being created. The data of a directory with only this file is incomplete.
const UNFINISHED: &str = "identity.unfinished";
const LOCK: &str = "lock";
/// Time to wait for a lock. A forked process can hold a released lock until it executes its program.
const LOCK_TIMEOUT: Duration = Duration::from_millis(500);
const LOCK_RETRY: Duration = Duration::from_millis(10);

/// A data directory that only this process uses.
#[derive(Debug)]
pub(crate) struct DataDir {
    root: PathBuf,
    pub(crate) cipher: Cipher,
    // Dropping the file releases the lock.
    _lock: File,
}

impl DataDir {
    /// Locks a directory. It is created if it does not exist.
    pub(crate) fn lock(root: &Path, cipher: &Cipher) -> Result<Self, StoreError> {
        if !root.exists() {
            fs::create_dir_all(root).map_err(|e| storage_error("create", root, &e))?;
            root.parent().filter(|parent| !parent.as_os_str().is_empty()).map_or(Ok(()), sync_dir)?;
        }
        let path = root.join(LOCK);
        let lock =
            File::options().create(true).write(true).truncate(false).open(&path).map_err(|e| storage_error("open", &path, &e))?;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(Self { root: root.to_owned(), cipher: cipher.clone(), _lock: lock }),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => thread::sleep(LOCK_RETRY),
                Err(TryLockError::WouldBlock) => return Err(StoreError::Locked { path: root.to_owned() }),
                Err(TryLockError::Error(e)) => return Err(storage_error("lock", &path, &e)),
            }
        }
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    pub(crate) fn database(&self) -> PathBuf {
        self.root.join("db")
    }

    pub(crate) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    /// Prepares the directory for a new cluster. This deletes the data of an incomplete creation, but never the data of a
    /// cluster.
    pub(crate) fn begin_cluster(&self, cluster: ClusterId, member: MemberId) -> Result<(), StoreError> {
        if read(&self.root.join(IDENTITY))?.is_some() {
            return Err(StoreError::NotEmpty { path: self.root.clone() });
        }
        if self.root.join(UNFINISHED).exists() {
            self.clear()?;
        } else if self.has_data() {
            return Err(self.missing_identity());
        }
        self.write(UNFINISHED, cluster, member)
    }

    /// Completes the creation after the first log entry.
    pub(crate) fn finish_cluster(root: &Path) -> Result<(), StoreError> {
        let (from, to) = (root.join(UNFINISHED), root.join(IDENTITY));
        fs::rename(&from, &to).map_err(|e| storage_error("rename", &from, &e))?;
        sync_dir(root)
    }

    /// Checks that the directory belongs to this member. An empty directory is assigned to it. The data can have an
    /// older format.
    pub(crate) fn claim(&self, cluster: ClusterId, member: MemberId) -> Result<Identity, StoreError> {
        let path = self.root.clone();
        match read(&self.root.join(IDENTITY))? {
            Some(found) if found.format > FORMAT => Err(StoreError::NewerFormat { path, found: DataFormat(found.format) }),
            Some(found) if (found.cluster, found.member) != (cluster, member) => {
                let (found_cluster, found_member) = (found.cluster, found.member);
                Err(StoreError::WrongOwner { path, found_cluster, found_member, cluster, member })
            }
            Some(_) if self.is_database_missing() => {
                Err(StoreError::Damaged { path: self.database(), cause: "the database is missing".to_owned() })
            }
            Some(found) => Ok(found),
            None if self.has_data() => Err(self.missing_identity()),
            None => {
                // An assigned directory always contains a database directory, even after a power failure.
                let folder = self.database();
                fs::create_dir_all(&folder).map_err(|e| storage_error("create", &folder, &e))?;
                sync_dir(&self.root)?;
                self.write(IDENTITY, cluster, member).map(|()| Identity { cluster, member, format: FORMAT })
            }
        }
    }

    /// Programs with an older format refuse the directory from now on.
    pub(crate) fn set_current_format(&self, owner: Identity) -> Result<(), StoreError> {
        self.write(IDENTITY, owner.cluster, owner.member)
    }

    fn has_data(&self) -> bool {
        let filled = fs::read_dir(self.database()).is_ok_and(|mut entries| entries.next().is_some());
        filled || self.snapshots().exists()
    }

    /// Whether the database is missing: there is no directory, or it has data files but no `CURRENT` file. RocksDB would then
    /// create an empty database, and the member would forget acknowledged entries. An unfinished database has no data files yet.
    fn is_database_missing(&self) -> bool {
        let Ok(entries) = fs::read_dir(self.database()) else { return true };
        let names: Vec<_> = entries.flatten().map(|entry| PathBuf::from(entry.file_name())).collect();
        let data = |path: &PathBuf| path.extension().is_some_and(|e| e == "sst" || e == "log");
        !names.iter().any(|name| name.as_os_str() == "CURRENT") && names.iter().any(data)
    }

    fn missing_identity(&self) -> StoreError {
        StoreError::Damaged { path: self.root.clone(), cause: "the directory has data but no identity file".to_owned() }
    }

    fn clear(&self) -> Result<(), StoreError> {
        let gone = |path: &Path, removed: io::Result<()>| missing_ok(removed).map_err(|e| storage_error("remove", path, &e));
        for folder in [self.database(), self.snapshots()] {
            gone(&folder, fs::remove_dir_all(&folder))?;
        }
        let mark = self.root.join(sync_marker::FILE);
        gone(&mark, fs::remove_file(&mark))
    }

    fn write(&self, name: &str, cluster: ClusterId, member: MemberId) -> Result<(), StoreError> {
        let text = format!("format = {FORMAT}\ncluster = {cluster}\nmember = {member}\n");
        let path = self.root.join(name);
        files::replace(&path, text.as_bytes()).map_err(|e| storage_error("write", &path, &e))
    }
}

/// The owner of a directory.
pub(crate) fn identity(root: &Path) -> Result<Option<Identity>, StoreError> {
    read(&root.join(IDENTITY))
}

fn read(path: &Path) -> Result<Option<Identity>, StoreError> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(storage_error("read", path, &e)),
    };
    let damaged = || StoreError::Damaged { path: path.to_owned(), cause: "the identity file is invalid".to_owned() };
    parse(&text).map(Some).ok_or_else(damaged)
}

fn parse(text: &str) -> Option<Identity> {
    let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.trim_start().strip_prefix('=').map(str::trim));
    Some(Identity {
        format: value("format")?.parse().ok()?,
        cluster: value("cluster")?.parse().ok()?,
        member: MemberId(value("member")?.parse().ok()?),
    })
}

/// Syncs a directory, so that new and renamed files survive a power failure.
pub(crate) fn sync_dir(path: &Path) -> Result<(), StoreError> {
    files::sync_dir(path).map_err(|e| storage_error("sync", path, &e))
}

pub(crate) fn storage_error(action: &'static str, path: &Path, cause: &io::Error) -> StoreError {
    StoreError::Disk { action, path: path.to_owned(), cause: cause.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(n: u128) -> ClusterId {
        ClusterId(uuid::Uuid::from_u128(n))
    }

    #[test]
    fn a_directory_belongs_to_one_member_and_one_process() {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
        assert!(matches!(DataDir::lock(root.path(), &crate::Cipher::of_tests()), Err(StoreError::Locked { .. })));
        assert_eq!(identity(root.path()).unwrap(), None);
        dir.claim(cluster(1), MemberId(2)).unwrap();
        dir.claim(cluster(1), MemberId(2)).unwrap();
        assert!(matches!(dir.claim(cluster(1), MemberId(3)), Err(StoreError::WrongOwner { .. })));
        let error = dir.claim(cluster(9), MemberId(2)).unwrap_err().to_string();
        assert!(error.contains("not to member 2 of cluster 00000000-0000-0000-0000-000000000009"), "{error}");
        assert!(matches!(dir.begin_cluster(cluster(1), MemberId(2)), Err(StoreError::NotEmpty { .. })));
        let known = Identity { cluster: cluster(1), member: MemberId(2), format: FORMAT };
        assert_eq!(identity(root.path()).unwrap(), Some(known));
    }

    #[test]
    fn an_unfinished_cluster_creation_is_restarted() {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
        dir.begin_cluster(cluster(1), MemberId(1)).unwrap();
        fs::create_dir(dir.database()).unwrap();
        assert_eq!(identity(root.path()).unwrap(), None, "the creation is incomplete");
        dir.begin_cluster(cluster(2), MemberId(1)).unwrap();
        assert!(!dir.database().exists(), "the incomplete data is deleted");
        DataDir::finish_cluster(root.path()).unwrap();
        assert_eq!(identity(root.path()).unwrap().unwrap().cluster, cluster(2));
    }

    #[test]
    fn data_without_an_identity_is_not_modified() {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
        fs::create_dir(dir.database()).unwrap();
        fs::write(dir.database().join("CURRENT"), "").unwrap();
        for refused in [dir.begin_cluster(cluster(1), MemberId(1)), dir.claim(cluster(1), MemberId(1)).map(drop)] {
            assert!(matches!(refused, Err(StoreError::Damaged { .. })));
        }
        assert!(dir.database().exists());
    }

    #[test]
    fn a_missing_database_is_not_replaced_by_an_empty_one() {
        let root = tempfile::tempdir().unwrap();
        let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
        dir.claim(cluster(1), MemberId(2)).unwrap();
        let claim = || dir.claim(cluster(1), MemberId(2));
        let file = |name: &str| dir.database().join(name);
        fs::write(file("MANIFEST-000001"), "").unwrap();
        claim().unwrap();
        fs::write(file("000004.log"), "").unwrap();
        assert!(matches!(claim(), Err(StoreError::Damaged { .. })), "the database has data");
        fs::write(file("CURRENT"), "").unwrap();
        claim().unwrap();
        fs::remove_dir_all(dir.database()).unwrap();
        assert!(matches!(claim(), Err(StoreError::Damaged { .. })));
    }

    #[test]
    fn a_later_format_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let text = format!("format = {}\ncluster = {}\nmember = 1\n", FORMAT + 1, cluster(1));
        fs::write(root.path().join(IDENTITY), text).unwrap();
        let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
        assert!(matches!(dir.claim(cluster(1), MemberId(1)), Err(StoreError::NewerFormat { .. })));
    }
}
