//! Searches a repository for damage.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use rustic_core::repofile::{BlobType, SnapshotFile};
use rustic_core::{FileType, Id, TreeId};

use crate::control::Jobs;
use crate::error::{Error, Result};
use crate::index::{self, Index};
use crate::key::Unlocked;
use crate::snapshot::Draft;

/// Reads all trees of the snapshots, and finds a pack for each chunk.
pub(crate) fn structure(index: &Index, snapshots: &[(Id, SnapshotFile)]) -> Result<()> {
    trees(index, snapshots.iter().map(|(_, file)| file.tree).collect())
}

/// Fails if data that the draft needs has vanished since its upload.
pub(crate) fn draft(store: &Arc<Unlocked>, draft: &Draft) -> Result<()> {
    let stored = store.objects.list(FileType::Pack)?;
    if draft.packs.iter().all(|pack| stored.contains_key(pack)) {
        return Ok(());
    }
    // The draft may not need the missing pack, or a prune can have moved its blobs.
    let vanished = || Error::new("data of this backup was deleted from the target before its end: start the backup again");
    trees(&Index::load(store)?, vec![draft.tree]).map_err(|error| if error.is_damage() { vanished() } else { error })
}

fn trees(index: &Index, mut pending: Vec<TreeId>) -> Result<()> {
    let mut seen = HashSet::new();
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
