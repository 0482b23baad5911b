//! Snapshots: files with the complete state.
//!
//! They are built from a view while other entries are applied. A member keeps one. The leader sends it to members whose next
//! entry is no longer in the log.

pub(crate) mod backup;
mod format;
pub(crate) mod recovery;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fail::fail_point;
use openraft::RaftSnapshotBuilder;
use openraft::type_config::alias::SnapshotOf;
use ring_state::State;
use ring_types::ClusterId;

#[cfg(test)]
pub(crate) use self::format::frames;
pub(crate) use self::format::{FORMAT, SnapshotError, SnapshotHeader, read_frames, read_snapshot, write_frames, write_snapshot};
use crate::disk::failure::Failure;
use crate::disk::identity::{DataDir, storage_error, sync_dir};
use crate::lock::Mutex;
use crate::raft::types::{SnapshotMeta, Types};
use crate::state::row_writer::RowWriter;
use crate::{Cipher, StoreError};
use ring_support::files::missing_ok;

type Snapshot = SnapshotOf<Types, SnapshotFile>;

/// An open snapshot file. It stays readable after a newer one has replaced it.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotFile {
    pub(crate) file: Arc<File>,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
}

impl SnapshotFile {
    pub(crate) fn open(path: PathBuf) -> Result<Self, StoreError> {
        let opened = File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file)));
        let (bytes, file) = opened.map_err(|e| storage_error("open", &path, &e))?;
        Ok(Self { file: Arc::new(file), path, bytes })
    }
}

/// The snapshot directory.
#[derive(Debug)]
pub(crate) struct Snapshots {
    folder: PathBuf,
    pub(crate) cipher: Cipher,
    cluster: ClusterId,
    failure: Failure,
    /// Async code reads it, so no file operation may run under this lock.
    current: Mutex<Option<Snapshot>>,
    replacing: Mutex<()>,
    temporary: AtomicU64,
}

impl Snapshots {
    /// Opens the directory, deletes incomplete files and keeps the newest complete snapshot.
    pub(crate) fn open(dir: &DataDir, cluster: ClusterId, failure: Failure) -> Result<Arc<Self>, StoreError> {
        let (folder, cipher) = (dir.snapshots(), dir.cipher.clone());
        fs::create_dir_all(&folder).map_err(|e| storage_error("create", &folder, &e))?;
        let snapshots = Self {
            folder,
            cipher,
            cluster,
            failure,
            current: Mutex::new(None),
            replacing: Mutex::new(()),
            temporary: AtomicU64::new(0),
        };
        let mut files = snapshots.files("snap")?;
        files.sort();
        for path in files.into_iter().rev() {
            snapshots.load_current(path)?;
        }
        for path in snapshots.files("tmp")? {
            remove(&path)?;
        }
        Ok(Arc::new(snapshots))
    }

    fn files(&self, extension: &str) -> Result<Vec<PathBuf>, StoreError> {
        let entries = fs::read_dir(&self.folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(|e| storage_error("list", &self.folder, &e))?;
        let wanted = |path: &PathBuf| path.extension() == Some(OsStr::new(extension));
        Ok(entries.into_iter().map(|entry| entry.path()).filter(wanted).collect())
    }

    /// Uses a file as the current snapshot if there is none and the file is valid. A damaged one is deleted, because the database
    /// contains the rows too.
    fn load_current(&self, path: PathBuf) -> Result<(), StoreError> {
        if self.current.lock().is_some() {
            return remove(&path);
        }
        let file = SnapshotFile::open(path)?;
        match read_snapshot(&file, self.cluster, |_, _| Ok(())) {
            Ok(header) => *self.current.lock() = Some(Snapshot { meta: header.meta(), snapshot: file }),
            Err(error) => {
                tracing::warn!(path = %file.path.display(), %error, "deleting an invalid snapshot");
                remove(&file.path)?;
            }
        }
        Ok(())
    }

    pub(crate) const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The current snapshot.
    pub(crate) fn current(&self) -> Option<Snapshot> {
        self.current.lock().clone()
    }

    /// A path for a new file in the snapshot directory.
    pub(crate) fn temporary(&self) -> PathBuf {
        self.folder.join(format!("{}.tmp", self.temporary.fetch_add(1, Ordering::Relaxed)))
    }

    /// Makes a complete and synced file the current snapshot, and deletes older ones.
    pub(crate) fn replace_current(&self, file: &SnapshotFile, meta: &SnapshotMeta) -> Result<SnapshotFile, StoreError> {
        let _replacing = self.replacing.lock();
        let path = self.folder.join(name(meta));
        if file.path != path {
            let source = if file.path.starts_with(&self.folder) { file.path.clone() } else { self.copy(&file.path)? };
            fail_point!("snapshot-before-rename");
            fs::rename(&source, &path).map_err(|e| storage_error("rename", &source, &e))?;
            sync_dir(&self.folder)?;
            fail_point!("snapshot-after-rename");
        }
        let adopted = SnapshotFile { file: Arc::clone(&file.file), path, bytes: file.bytes };
        let mut current = self.current.lock();
        let newer = current.as_ref().is_none_or(|c| c.meta.last_log_id <= meta.last_log_id);
        let _closed_later = newer.then(|| current.replace(Snapshot { meta: meta.clone(), snapshot: adopted.clone() }));
        let keep = current.as_ref().map(|c| c.snapshot.path.clone());
        drop(current);
        for path in self.files("snap")? {
            if Some(&path) != keep.as_ref() {
                remove(&path)?;
            }
        }
        Ok(adopted)
    }

    fn copy(&self, from: &Path) -> Result<PathBuf, StoreError> {
        let path = self.temporary();
        fs::copy(from, &path).and_then(|_| File::open(&path)?.sync_all()).map_err(|e| storage_error("write", &path, &e))?;
        Ok(path)
    }

    fn build(&self, state: &State, meta: &SnapshotMeta) -> Result<Snapshot, StoreError> {
        let path = self.temporary();
        let header = SnapshotHeader::of(meta, state.revision());
        write_snapshot(&path, &self.cipher, self.cluster, &header, state).map_err(|e| storage_error("write", &path, &e))?;
        let file = self.replace_current(&SnapshotFile::open(path)?, meta)?;
        tracing::info!(index = crate::raft::types::index_of(meta.last_log_id.as_ref()), bytes = file.bytes, "created a snapshot");
        Ok(Snapshot { meta: meta.clone(), snapshot: file })
    }
}

fn name(meta: &SnapshotMeta) -> String {
    let (term, index) = meta.last_log_id.as_ref().map_or((0, 0), |id| (id.leader_id.term, id.index));
    format!("{term:020}-{index:020}.snap")
}

fn remove(path: &Path) -> Result<(), StoreError> {
    missing_ok(fs::remove_file(path)).map_err(|e| storage_error("remove", path, &e))
}

/// Writes a snapshot of a view in a separate thread.
pub(crate) struct SnapshotBuilder {
    /// Dropped early, because it keeps the database open.
    rows: Option<Arc<RowWriter>>,
    snapshots: Arc<Snapshots>,
    state: State,
    meta: SnapshotMeta,
}

impl SnapshotBuilder {
    pub(crate) const fn new(rows: Arc<RowWriter>, snapshots: Arc<Snapshots>, state: State, meta: SnapshotMeta) -> Self {
        Self { rows: Some(rows), snapshots, state, meta }
    }
}

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        // openraft purges the log after the snapshot, and a recovery reads only the rows and the log.
        if let Some(rows) = self.rows.take() {
            rows.write().await?;
        }
        let (snapshots, state, meta) = (Arc::clone(&self.snapshots), self.state.clone(), self.meta.clone());
        let built = tokio::task::spawn_blocking(move || snapshots.build(&state, &meta)).await.map_err(io::Error::other)?;
        built.map_err(|error| {
            let cause = io::Error::other(error.to_string());
            self.snapshots.failure.report(error);
            cause
        })
    }
}
