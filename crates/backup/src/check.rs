//! Searches a repository for damage.

use std::collections::{HashMap, HashSet};

use rustic_core::repofile::{BlobType, SnapshotFile};
use rustic_core::{FileType, Id};

use crate::control::Jobs;
use crate::error::Result;
use crate::index::{self, Index};

/// Reads all trees of the snapshots, and finds a pack for each chunk.
pub(crate) fn structure(index: &Index, snapshots: &[(Id, SnapshotFile)]) -> Result<()> {
    let (mut pending, mut seen): (Vec<_>, _) = (snapshots.iter().map(|(_, file)| file.tree).collect(), HashSet::new());
    while let Some(tree) = pending.pop() {
        if seen.insert(tree) {
            for node in index.tree(*tree)? {
                pending.extend(node.subtree);
                node.content.iter().flatten().try_for_each(|id| index.locate(BlobType::Data, **id).map(drop))?;
            }
        }
    }
    Ok(())
}

/// The id of a pack decides its part, so that all parts together cover a growing repository.
pub(crate) fn data(index: &Index, part: u32, parts: u32) -> Result<()> {
    let mut packs = HashMap::<_, Vec<_>>::new();
    for ((_, id), location) in index.blobs.iter().filter(|(_, location)| location.pack.as_u32() % parts == part - 1) {
        packs.entry(location.pack).or_default().push((*id, *location));
    }
    let progress = &index.store.objects.progress;
    progress.start(packs.values().flatten().map(|blob| blob.1.memory() as u64).sum());
    let mut jobs = Jobs::new(progress);
    for (pack, blobs) in packs {
        let store = index.store.clone();
        jobs.push(move || {
            let (data, mut zstd) = (store.objects.read(FileType::Pack, &pack, None)?, Default::default());
            blobs.iter().try_for_each(|blob| {
                index::decode(&store, &mut zstd, blob, &data, 0)?;
                store.objects.progress.advance(blob.1.memory() as u64)
            })
        })?;
    }
    while jobs.pop()?.is_some() {}
    Ok(())
}
