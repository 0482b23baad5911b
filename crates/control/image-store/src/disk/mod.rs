//! The blob files of one control node. All functions block, except those that return counters.

mod blob;
mod file;
mod migration;
mod reader;
mod space;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use std::{fs, io};

use ring_store::Cipher;
use tokio::sync::Notify;

pub use self::blob::Progress;
use self::blob::{BlobFile, COMPLETE, PARTIAL};
use crate::error::{Error, Result};
use crate::key::{ALGORITHM, BlobKey};
use crate::options::BlobOptions;
use crate::part::Part;
pub(crate) use ring_support::lock;

/// The sender of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// This control node may have the only copy, so a recent blob also stays when space is short.
    Client,
    ControlNode,
}

pub struct Disk {
    root: PathBuf,
    cipher: Cipher,
    pub(crate) options: BlobOptions,
    index: Mutex<Index>,
    /// The sum of [`Entry::bytes`]. It changes only under the lock of the index.
    used: AtomicU64,
    damaged: AtomicU64,
    /// Signals that the files may differ from the images of the state.
    pub(crate) outdated: Notify,
}

#[derive(Default)]
struct Index {
    blobs: BTreeMap<BlobKey, Entry>,
    /// The blobs of commits, and the end of each hold.
    holds: BTreeMap<u64, (Vec<BlobKey>, Instant)>,
}

struct Entry {
    /// Lock it before the index. A further reference means that a request uses the file.
    file: Arc<Mutex<BlobFile>>,
    /// Share of the quota.
    bytes: u64,
    /// The last write, while the blob waits for its image.
    pending: Option<(Instant, Origin)>,
}

impl Disk {
    /// Lists the existing blobs. The first write creates the directory. Files with other names are never touched.
    pub fn open(data_dir: &Path, cipher: Cipher, options: BlobOptions) -> Result<Self> {
        let root = std::path::absolute(data_dir.join(&options.directory)).map_err(Error::at(data_dir))?;
        let (index, used, damaged, outdated) = Default::default();
        let disk = Self { root, cipher, options, index, used, damaged, outdated };
        if disk.root.try_exists().map_err(Error::at(&disk.root))? {
            disk.scan().map_err(Error::at(&disk.root))?;
        }
        Ok(disk)
    }

    fn scan(&self) -> io::Result<()> {
        for folder in fs::read_dir(&self.root)? {
            let folder = folder?;
            let namespace = ring_types::Name::new(&folder.file_name().to_string_lossy()).ok();
            let Some(namespace) = namespace.filter(|_| folder.path().is_dir()) else { continue };
            for file in fs::read_dir(folder.path())? {
                let file = file?;
                let name = file.file_name().to_string_lossy().into_owned();
                let Some((hex, extension @ (COMPLETE | PARTIAL))) = name.split_once('.') else { continue };
                let Ok(key) = BlobKey::new(&namespace, &format!("{ALGORITHM}{hex}")) else { continue };
                // A push can continue after a restart, and the holds of its commit are lost.
                self.note_write(&key, extension, Origin::Client);
                self.set_bytes(&mut lock(&self.index), &key, file.metadata()?.len());
            }
        }
        Ok(())
    }

    /// Compressed bytes of all blobs, in whole blocks.
    pub fn used_bytes(&self) -> u64 {
        self.used.load(Relaxed)
    }

    /// Damaged blobs since the start.
    pub fn damaged_count(&self) -> u64 {
        self.damaged.load(Relaxed)
    }

    pub fn progress(&self, key: &BlobKey) -> Result<Progress> {
        self.file(key).map_or(Ok(Progress::default()), |file| self.with_file(key, &file, |file| Ok(file.progress)))
    }

    /// Adds the new bytes of a part. A part that is already stored, or that would leave a gap, changes nothing.
    pub fn append(&self, key: &BlobKey, part: &Part, origin: Origin) -> Result<Progress> {
        let data = part.decompress()?;
        self.with_file(key, &self.note_write(key, PARTIAL, origin), |file| {
            let size = file.progress.size;
            if size != part.blob_size {
                if file.progress.is_complete() {
                    return Err(Error::Invalid(format!("blob {} has {size} bytes: correct the size", key.digest())));
                }
                file.delete().map_err(Error::at(&file.path))?;
            }
            let offset = file.progress.offset;
            let new = offset.checked_sub(part.offset).and_then(|known| data.get(known as usize..));
            let Some(new) = new.filter(|new| !new.is_empty()) else { return Ok(file.progress) };
            let record = file::encode(&self.cipher, key, &part.clone().starting_at(offset)?, new.len() as u64);
            self.reserve(key, file.stamp.bytes + record.len() as u64)?;
            let error = match file.append(&record, new, part.blob_size) {
                Ok(true) => return Ok(file.progress),
                Ok(false) => Error::Invalid(format!("the uploaded data does not have the digest {}: push again", key.digest())),
                Err(error) => Error::at(&file.path)(error),
            };
            file.delete().map_err(Error::at(&file.path))?;
            Err(error)
        })
    }

    fn file(&self, key: &BlobKey) -> Option<Arc<Mutex<BlobFile>>> {
        lock(&self.index).blobs.get(key).map(|entry| entry.file.clone())
    }

    fn note_write(&self, key: &BlobKey, extension: &str, origin: Origin) -> Arc<Mutex<BlobFile>> {
        let new = || {
            let file = BlobFile::new(&self.root, self.cipher.clone(), key, extension);
            Entry { file: Arc::new(Mutex::new(file)), bytes: 0, pending: None }
        };
        let mut index = lock(&self.index);
        let entry = index.blobs.entry(key.clone()).or_insert_with(new);
        entry.pending = Some((Instant::now(), origin));
        entry.file.clone()
    }

    /// Runs `work` on the present content of a file, and updates its share of the quota.
    fn with_file<T>(&self, key: &BlobKey, file: &Mutex<BlobFile>, work: impl FnOnce(&mut BlobFile) -> Result<T>) -> Result<T> {
        let mut file = lock(file);
        let was_complete = file.progress.is_complete();
        match file.refresh() {
            Err(error) if file::is_damage(&error) => self.delete_damaged(&mut file)?,
            other => other.map_err(Error::at(&file.path))?,
        }
        if was_complete && !file.progress.is_complete() {
            self.outdated.notify_one();
        }
        let result = work(&mut file);
        self.set_bytes(&mut lock(&self.index), key, file.stamp.bytes);
        result
    }

    fn delete_damaged(&self, file: &mut BlobFile) -> Result<()> {
        tracing::warn!(path = %file.path.display(), "deleting a damaged blob; check the disk of this control node");
        self.damaged.fetch_add(1, Relaxed);
        file.delete().map_err(Error::at(&file.path))?;
        self.outdated.notify_one();
        Ok(())
    }
}
