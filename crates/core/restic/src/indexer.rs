//! Lists uploaded packs in index files early, so that the next backup can use the data of a failed one.

use std::mem::take;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring_support::lock;
use rustic_core::repofile::{IndexFile, IndexPack};

use crate::error::Result;
use crate::key::Unlocked;
use crate::lock::Lock;

/// An index file follows after this many packs or blobs, or this long after the start of an upload.
const PACKS: usize = 64;
const BLOBS: usize = 20_000;
const INTERVAL: Duration = Duration::from_mins(1);

/// Each upload holds it, and with it the lock.
pub(crate) struct Indexer {
    store: Arc<Unlocked>,
    lock: Arc<Lock>,
    unlisted: Mutex<Unlisted>,
}

#[derive(Default)]
struct Unlisted {
    packs: Vec<IndexPack>,
    since: Option<Instant>,
    /// The pass has failed, so no final index file follows.
    is_abandoned: bool,
}

impl Indexer {
    pub(crate) fn new(store: Arc<Unlocked>, lock: Arc<Lock>) -> Self {
        Self { store, lock, unlisted: Mutex::default() }
    }

    /// `start` is that of the upload. So on a slow link, each pack is listed at once.
    pub(crate) fn add(&self, pack: IndexPack, start: Instant) -> Result<()> {
        let mut unlisted = lock(&self.unlisted);
        unlisted.packs.push(pack);
        let since = *unlisted.since.get_or_insert(start);
        let blobs: usize = unlisted.packs.iter().map(|pack| pack.blobs.len()).sum();
        let is_due =
            unlisted.is_abandoned || unlisted.packs.len() >= PACKS || blobs >= BLOBS || since.min(start).elapsed() >= INTERVAL;
        drop(unlisted);
        if is_due { self.save() } else { Ok(()) }
    }

    /// Also works after a cancellation. Running uploads list their packs when they end.
    pub(crate) fn abandon(&self) -> Result<()> {
        lock(&self.unlisted).is_abandoned = true;
        self.save()
    }

    pub(crate) fn save(&self) -> Result<()> {
        let mut unlisted = lock(&self.unlisted);
        let (file, was_abandoned) =
            (IndexFile { packs: take(&mut unlisted.packs), ..IndexFile::default() }, unlisted.is_abandoned);
        unlisted.since = None;
        drop(unlisted);
        if file.packs.is_empty() {
            return Ok(());
        }
        let store = if was_abandoned { self.store.aside() } else { self.store.clone() };
        // Without the lock, a prune can have deleted the packs, and an index of them would be damage.
        let Err(error) = self.lock.confirm(&store).and_then(|()| store.save(&file)) else { return Ok(()) };
        let mut unlisted = lock(&self.unlisted);
        unlisted.packs.extend(file.packs);
        let has_missed_abandon = unlisted.is_abandoned && !was_abandoned;
        drop(unlisted);
        if has_missed_abandon { self.save() } else { Err(error) }
    }
}
