//! Finds and reads blobs.

use std::collections::{HashMap, HashSet};
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;

use rustic_core::repofile::{BlobType, IndexFile, IndexPack, Node, Tree};
use rustic_core::{FileType, Id};
use zstd::bulk::Decompressor;

use crate::error::{Error, Result, retry_damage};
use crate::key::Unlocked;
use crate::objects::hash;
use crate::storage::MAX_OBJECT;

/// In bytes. Reading a shorter gap is faster than a further request.
const MAX_GAP: u64 = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) struct Location {
    pub(crate) pack: Id,
    offset: u32,
    length: u32,
    uncompressed: Option<NonZeroU32>,
    /// A prune has marked the pack for deletion, so a new backup must not use it.
    marked: bool,
}

impl Location {
    fn range(&self) -> Range<u64> {
        u64::from(self.offset)..u64::from(self.offset) + u64::from(self.length)
    }

    pub(crate) fn memory(&self) -> usize {
        self.uncompressed.map_or(self.length, NonZeroU32::get) as usize
    }
}

pub(crate) struct Index {
    pub(crate) store: Arc<Unlocked>,
    pub(crate) blobs: HashMap<(BlobType, Id), Location>,
    pub(crate) packs: HashSet<Id>,
    /// Describes one of the packs that are missing or have a wrong size.
    pub(crate) loss: Option<Error>,
}

impl Index {
    /// Omits lost packs, so that the next backup uploads their data again.
    pub(crate) fn load(store: &Arc<Unlocked>) -> Result<Self> {
        // The cache would hide new damage.
        store.objects.tree_packs().clear();
        let files = store.load_all::<IndexFile>()?;
        let has = |sizes: &HashMap<Id, u64>, pack: &IndexPack| sizes.get(&pack.id) == Some(&pack.pack_size().into());
        let mut sizes = store.objects.list(FileType::Pack)?;
        // A list has no checksum, so a second one must confirm a loss.
        if !files.iter().flat_map(|file| &file.1.packs).all(|pack| has(&sizes, pack)) {
            sizes = store.objects.list(FileType::Pack)?;
        }
        let exists = |pack: &IndexPack| has(&sizes, pack);
        let mut index = Self { store: store.clone(), blobs: HashMap::new(), packs: HashSet::new(), loss: None };
        files.iter().flat_map(|file| &file.1.packs_to_delete).filter(|pack| exists(pack)).for_each(|pack| index.add(pack));
        index.blobs.values_mut().for_each(|location| location.marked = true);
        for pack in files.into_iter().flat_map(|file| file.1.packs) {
            if exists(&pack) {
                index.add(&pack);
            } else {
                let path = store.objects.path(FileType::Pack, &pack.id);
                index.loss = Some(Error::damaged(format!("{path} is missing or incomplete")));
            }
        }
        Ok(index)
    }

    pub(crate) fn add(&mut self, pack: &IndexPack) {
        self.packs.insert(*pack.id);
        for blob in &pack.blobs {
            let (offset, length, uncompressed) = (blob.location.offset, blob.location.length, blob.location.uncompressed_length);
            self.blobs.insert((blob.tpe, *blob.id), Location { pack: *pack.id, offset, length, uncompressed, marked: false });
        }
    }

    pub(crate) fn can_reuse(&self, kind: BlobType, id: Id) -> bool {
        self.blobs.get(&(kind, id)).is_some_and(|location| !location.marked)
    }

    pub(crate) fn locate(&self, kind: BlobType, id: Id) -> Result<Location> {
        let missing = || self.loss.clone().unwrap_or_else(|| Error::damaged(format!("its index lacks blob {id}")));
        self.blobs.get(&(kind, id)).copied().ok_or_else(missing)
    }

    pub(crate) fn tree(&self, id: Id) -> Result<Vec<Node>> {
        self.store.objects.progress.check()?;
        let location = self.locate(BlobType::Tree, id)?;
        let sealed = self.store.objects.read_tree(&location.pack, location.range())?;
        let json = decode(&self.store, &mut Decompressor::default(), &(id, location), &sealed, location.offset.into())?;
        Ok(serde_json::from_slice::<Tree>(&json).map_err(|_| Error::damaged(format!("tree {id} is invalid")))?.nodes)
    }

    pub(crate) fn children(&self, folder: &Node) -> Result<Vec<Node>> {
        self.tree(*folder.subtree.ok_or_else(|| Error::damaged("a folder has no tree"))?)
    }
}

/// Reads neighbouring blobs with one request.
pub(crate) fn fetch(store: &Unlocked, mut blobs: Vec<(Id, Location)>) -> Result<HashMap<Id, Vec<u8>>> {
    blobs.sort_unstable_by_key(|(_, location)| (location.pack, location.offset));
    blobs.dedup_by_key(|blob| blob.0);
    let (mut zstd, mut plain) = (Decompressor::default(), HashMap::new());
    for run in blobs.chunk_by(|(_, a), (_, b)| a.pack == b.pack && b.range().start <= a.range().end + MAX_GAP) {
        let range = run[0].1.range().start..run[run.len() - 1].1.range().end;
        retry_damage(|| {
            let data = store.objects.read_once(FileType::Pack, &run[0].1.pack, Some(range.clone()))?;
            for blob in run {
                plain.insert(blob.0, decode(store, &mut zstd, blob, &data, range.start)?);
            }
            Ok(())
        })?;
    }
    Ok(plain)
}

/// `data` is the part of the pack that begins at `start`.
pub(crate) fn decode(
    store: &Unlocked,
    zstd: &mut Decompressor<'_>,
    blob: &(Id, Location),
    data: &[u8],
    start: u64,
) -> Result<Vec<u8>> {
    let (id, location) = blob;
    let sealed = data.get((location.range().start - start) as usize..(location.range().end - start) as usize);
    let mut plain = sealed.and_then(|sealed| store.cipher.open(sealed));
    if location.uncompressed.is_some() {
        plain = plain.and_then(|packed| zstd.decompress(&packed, location.memory().min(MAX_OBJECT as usize)).ok());
    }
    plain.filter(|plain| hash(plain) == *id).ok_or_else(|| store.objects.corrupt(FileType::Pack, &location.pack))
}
