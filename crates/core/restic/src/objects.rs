//! The files of one repository, in their encrypted form.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use ring_support::lock;
use rustic_core::{FileType, Id};

use crate::control::Progress;
use crate::error::{Error, Result, retry_damage};
use crate::storage::Storage;

/// In bytes. Holds the trees of about half a million files.
const TREE_CACHE: usize = 32 << 20;

/// Unlike the crate sha2, aws-lc has vector code for processors without SHA instructions, such as Xeons before Ice Lake.
pub(crate) fn sha256(data: &[u8]) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, data).as_ref());
    bytes
}

pub(crate) fn hash(data: &[u8]) -> Id {
    Id::new(sha256(data))
}

pub(crate) struct Objects {
    pub(crate) storage: Box<dyn Storage>,
    pub(crate) progress: Arc<Progress>,
    folder: String,
    tree_packs: Mutex<VecDeque<(Id, Bytes)>>,
}

impl Objects {
    pub(crate) fn new(storage: Box<dyn Storage>, folder: String, progress: Arc<Progress>) -> Self {
        Self { storage, progress, folder, tree_packs: Mutex::default() }
    }

    pub(crate) fn with_progress(&self, progress: Arc<Progress>) -> Self {
        Self::new(self.storage.with_progress(progress.clone()), self.folder.clone(), progress)
    }

    /// `name` is relative to the repository.
    pub(crate) fn key(&self, name: &str) -> String {
        format!("{}{name}", self.folder)
    }

    pub(crate) fn path(&self, kind: FileType, id: &Id) -> String {
        let (folder, hex) = (&self.folder, id.to_hex());
        match kind {
            FileType::Config => format!("{folder}config"),
            FileType::Pack => format!("{folder}data/{}/{}", &hex[..2], hex.as_str()),
            _ => format!("{folder}{}/{}", kind.dirname(), hex.as_str()),
        }
    }

    /// The values are sizes in bytes.
    pub(crate) fn list(&self, kind: FileType) -> Result<HashMap<Id, u64>> {
        if kind == FileType::Config {
            let config = self.storage.get(&self.path(kind, &Id::default()), None)?;
            return Ok(config.iter().map(|data| (Id::default(), data.len() as u64)).collect());
        }
        let files = self.storage.files(&format!("{}{}/", self.folder, kind.dirname()))?;
        Ok(files.into_iter().filter_map(|(name, size)| Some((name.parse().ok()?, size))).collect())
    }

    pub(crate) fn read(&self, kind: FileType, id: &Id, range: Option<Range<u64>>) -> Result<Bytes> {
        retry_damage(|| self.read_once(kind, id, range.clone()))
    }

    /// For callers that verify the data further, because neither a range nor the config has a hash.
    pub(crate) fn read_once(&self, kind: FileType, id: &Id, range: Option<Range<u64>>) -> Result<Bytes> {
        let path = self.path(kind, id);
        let data = self.storage.get(&path, range.clone())?.ok_or_else(|| Error::damaged(format!("{path} is missing")))?;
        let intact = match range {
            Some(range) => data.len() as u64 == range.end - range.start,
            None => kind == FileType::Config || hash(&data) == *id,
        };
        if intact { Ok(data) } else { Err(self.corrupt(kind, id)) }
    }

    pub(crate) fn corrupt(&self, kind: FileType, id: &Id) -> Error {
        Error::damaged(format!("{} has wrong contents", self.path(kind, id)))
    }

    pub(crate) fn write(&self, kind: FileType, data: Bytes) -> Result<Id> {
        let id = hash(&data);
        self.storage.put(&self.path(kind, &id), data).map(|()| id)
    }

    pub(crate) fn delete(&self, kind: FileType, id: &Id) -> Result<()> {
        self.storage.delete(&self.path(kind, id))
    }

    /// Loads the whole pack, because a walk would otherwise need one request for each folder.
    pub(crate) fn read_tree(&self, pack: &Id, range: Range<u64>) -> Result<Bytes> {
        let cached = self.tree_packs().iter().rfind(|entry| entry.0 == *pack).map(|entry| entry.1.clone());
        let data = match cached {
            Some(data) => data,
            None => self.read(FileType::Pack, pack, None).inspect(|data| self.cache_trees(*pack, data.clone()))?,
        };
        let part = data.get(range.start as usize..range.end as usize).ok_or_else(|| self.corrupt(FileType::Pack, pack))?;
        Ok(data.slice_ref(part))
    }

    pub(crate) fn cache_trees(&self, pack: Id, data: Bytes) {
        let mut packs = self.tree_packs();
        while packs.iter().map(|entry| entry.1.len()).sum::<usize>() > TREE_CACHE {
            packs.pop_front();
        }
        packs.push_back((pack, data));
    }

    pub(crate) fn tree_packs(&self) -> MutexGuard<'_, VecDeque<(Id, Bytes)>> {
        lock(&self.tree_packs)
    }
}
