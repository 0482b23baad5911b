//! Collects new blobs, and uploads them as packs.

use std::collections::HashSet;
use std::mem::take;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use rustic_core::repofile::{BlobType, IndexPack, Node, Tree};
use rustic_core::{DataId, FileType, Id, TreeId};
use serde_json::json;

use crate::chunker::{Chunker, MAX_CHUNK};
use crate::control::Jobs;
use crate::error::{Error, Result};
use crate::index::Index;
use crate::indexer::Indexer;
use crate::key::Unlocked;
use crate::objects::sha256;
use crate::storage::MAX_OBJECT;

/// In bytes before compression.
pub(crate) const PACK_SIZE: usize = 16 << 20;
/// rustic counts the blobs of a pack in 16 bits.
const PACK_BLOBS: usize = 10_000;

#[derive(Default)]
struct Batch {
    blobs: Vec<([u8; 32], Vec<u8>)>,
    bytes: usize,
}

pub(crate) struct Packer {
    pub(crate) index: Index,
    /// The size of the uploaded packs.
    pub(crate) added: u64,
    chunker: Chunker,
    buffer: Vec<u8>,
    /// One for each blob type, because a pack must not mix them.
    batches: [Batch; 2],
    pending: HashSet<(BlobType, Id)>,
    uploads: Jobs<IndexPack>,
    indexer: Arc<Indexer>,
}

impl Packer {
    pub(crate) fn new(index: Index, indexer: Arc<Indexer>) -> Self {
        let (chunker, uploads) = (Chunker::new(&index.store.master.encrypt), Jobs::new(&index.store.objects.progress));
        let (buffer, batches, pending) = Default::default();
        Self { index, added: 0, chunker, buffer, batches, pending, uploads, indexer }
    }

    /// `read` appends to its argument, and returns 0 at the end. The node gets the size that was really read.
    pub(crate) fn add_content(&mut self, node: &mut Node, mut read: impl FnMut(&mut Vec<u8>) -> Result<usize>) -> Result<()> {
        let (mut buffer, mut content, mut ended) = (take(&mut self.buffer), Vec::new(), false);
        node.meta.size = 0;
        while !ended {
            let count = read(&mut buffer)?;
            ended = count == 0;
            node.meta.size += count as u64;
            self.index.store.objects.progress.advance(count as u64)?;
            // Several chunks are cut at once, so that the rest moves less often.
            if ended || buffer.len() >= 3 * MAX_CHUNK {
                let mut rest = &buffer[..];
                while rest.len() >= if ended { 1 } else { MAX_CHUNK } {
                    let (chunk, after) = rest.split_at(self.chunker.cut(rest));
                    content.push(DataId::from(self.add(BlobType::Data, chunk)?));
                    rest = after;
                }
                buffer.drain(..buffer.len() - rest.len());
            }
        }
        (self.buffer, node.content) = (buffer, Some(content));
        Ok(())
    }

    pub(crate) fn add_tree(&mut self, nodes: Vec<Node>) -> Result<TreeId> {
        let mut json = serde_json::to_vec(&Tree { nodes }).map_err(Error::internal)?;
        json.push(b'\n');
        // A restore could not read the pack.
        if json.len() as u64 > MAX_OBJECT / 2 {
            return Err(Error::new("a folder has too many entries: distribute them over several folders"));
        }
        self.add(BlobType::Tree, &json).map(TreeId::from)
    }

    fn add(&mut self, kind: BlobType, data: &[u8]) -> Result<Id> {
        let digest = sha256(data);
        let id = Id::new(digest);
        if !self.index.can_reuse(kind, id) && self.pending.insert((kind, id)) {
            let batch = &mut self.batches[kind as usize];
            batch.blobs.push((digest, data.to_vec()));
            batch.bytes += data.len();
            if batch.bytes >= PACK_SIZE || batch.blobs.len() >= PACK_BLOBS {
                self.start_upload(kind)?;
            }
        }
        Ok(id)
    }

    fn start_upload(&mut self, kind: BlobType) -> Result<()> {
        let (batch, store) = (take(&mut self.batches[kind as usize]), self.index.store.clone());
        if batch.blobs.is_empty() {
            return Ok(());
        }
        let (indexer, start) = (self.indexer.clone(), Instant::now());
        let job = move || upload(&store, kind, batch).and_then(|pack| indexer.add(pack.clone(), start).map(|()| pack));
        if let Some(pack) = self.uploads.push(job)? {
            self.record(&pack);
        }
        Ok(())
    }

    fn record(&mut self, pack: &IndexPack) {
        self.index.add(pack);
        for blob in &pack.blobs {
            self.pending.remove(&(blob.tpe, *blob.id));
        }
        self.added += u64::from(pack.pack_size());
    }

    pub(crate) fn flush(&mut self) -> Result<()> {
        self.start_upload(BlobType::Data)?;
        self.start_upload(BlobType::Tree)?;
        while let Some(pack) = self.uploads.pop()? {
            self.record(&pack);
        }
        self.indexer.save()
    }
}

/// A pack consists of its blobs, a header that lists them, and the length of the header.
fn upload(store: &Unlocked, kind: BlobType, batch: Batch) -> Result<IndexPack> {
    let mut zstd = zstd::bulk::Compressor::new(zstd::DEFAULT_COMPRESSION_LEVEL).map_err(Error::internal)?;
    let (mut data, mut header, mut blobs) = (Vec::with_capacity(batch.bytes + (1 << 20)), Vec::new(), Vec::new());
    for (digest, plain) in batch.blobs {
        let (id, offset, size) = (Id::new(digest), data.len(), plain.len() as u32);
        let length = store.cipher.seal(&zstd.compress(&plain).map_err(Error::internal)?, &mut data)?;
        // The format numbers compressed data as 2, and compressed trees as 3.
        header.push(if kind == BlobType::Data { 2 } else { 3 });
        header.extend([&length.to_le_bytes()[..], &size.to_le_bytes(), &digest].concat());
        // rustic exports no constructor for an index entry.
        let entry = json!({"id": id, "type": kind, "offset": offset, "length": length, "uncompressed_length": size});
        blobs.push(serde_json::from_value(entry).map_err(Error::internal)?);
    }
    let length = store.cipher.seal(&header, &mut data)?;
    data.extend(length.to_le_bytes());
    let data = Bytes::from(data.into_boxed_slice());
    let id = store.objects.write(FileType::Pack, data.clone())?;
    if kind == BlobType::Tree {
        store.objects.cache_trees(id, data);
    }
    Ok(IndexPack { id: id.into(), blobs, time: None, size: None })
}
