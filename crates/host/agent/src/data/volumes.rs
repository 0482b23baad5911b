//! Volume streams: exports, imports, moves, backups and restores. Each one has a thread, and looks like a command to the session.

mod backup;
mod copy;
mod dump;
mod fetch;
pub(crate) mod folder;
mod image;
mod job;
pub(crate) mod marks;
mod pause;
mod pipe;
pub(crate) mod size_cache;
pub(crate) mod sizes;
pub(crate) mod stream;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_proto::agent::v1::VolumeData;
use ring_restic::KnownFolders;
use ring_runtime::StoredVolume;
use ring_support::locks::RwLocks;
use ring_types::Name;
use tokio::sync::{OwnedRwLockWriteGuard, Semaphore};

/// A thread on a hanging disk outlives its session, so the limit of a session is not enough.
const MAX_THREADS: usize = 64;
const INCOMPLETE: &str = "the request is incomplete";

/// Only the text of an error reaches the control node.
type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The work on volumes in all sessions.
pub(crate) struct Volumes {
    /// Streams share the lock of a storage, and a deletion needs it alone.
    storage: RwLocks<PathBuf>,
    repositories: RwLocks<String>,
    marks: RwLocks<PathBuf>,
    threads: Arc<Semaphore>,
    sizes: size_cache::Sizes,
    target_folders: KnownFolders,
    /// The place of temporary files.
    data_dir: PathBuf,
}

impl Volumes {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self {
            storage: RwLocks::default(),
            repositories: RwLocks::default(),
            marks: RwLocks::default(),
            threads: Arc::new(Semaphore::new(MAX_THREADS)),
            sizes: size_cache::Sizes::default(),
            target_folders: KnownFolders::in_data_dir(data_dir),
            data_dir: data_dir.to_owned(),
        }
    }

    pub(crate) fn lock_for_deletion(&self, volume: &StoredVolume) -> Result<OwnedRwLockWriteGuard<()>, String> {
        let locked = self.storage.get(key(volume)).try_write_owned();
        locked.map_err(|_| "another operation still uses the data: try again after its end".into())
    }
}

/// The identity of a storage. The name of a volume with an id is no part of it.
fn key(volume: &StoredVolume) -> PathBuf {
    volume.dir(Path::new(""))
}

pub(crate) fn stored(data: &VolumeData) -> Result<StoredVolume, String> {
    let id = Some(data.volume_id.as_str()).filter(|id| !id.is_empty());
    let id = id.map(|id| id.parse().map_err(|_| format!("'{id}' is not a volume id"))).transpose()?;
    let name = |text: &str| Name::new(text).map_err(|error| format!("volume name '{text}' {error}"));
    Ok(StoredVolume { id, namespace: name(&data.namespace)?, name: name(&data.name)? })
}
