//! The quota, and the deletion of blobs without an image.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ring_types::{Memory, Name};

use super::blob::create_folder;
use super::{Disk, Index, Origin, lock};
use crate::error::{Error, Result};
use crate::key::BlobKey;

/// The quota counts whole blocks, so that it also limits the number of files.
const BLOCK: u64 = 4096;
/// An interrupted push can continue within this time.
const RESUME_TIME: Duration = Duration::from_hours(24);
/// A push counts as running for this time after a part, and after the start of its commit.
const PUSH_TIME: Duration = Duration::from_mins(10);

fn no_space(cause: &str, remedy: &str) -> Error {
    Error::NoSpace(format!("{cause}; see `ring image list` and `ring image delete`, or {remedy}"))
}

impl Disk {
    pub(super) fn set_bytes(&self, index: &mut Index, key: &BlobKey, bytes: u64) {
        if let Some(entry) = index.blobs.get_mut(key) {
            let old = std::mem::replace(&mut entry.bytes, bytes.next_multiple_of(BLOCK));
            self.used.store(self.used_bytes() - old + entry.bytes, Relaxed);
        }
    }

    /// Lets the file of a blob grow to `bytes`.
    pub(super) fn reserve(&self, key: &BlobKey, bytes: u64) -> Result<()> {
        let free = self.free_bytes()?;
        let mut index = lock(&self.index);
        let added = bytes.next_multiple_of(BLOCK).saturating_sub(index.blobs.get(key).map_or(0, |entry| entry.bytes));
        if self.used_bytes() + added > self.options.quota {
            let cause = format!("the stored images would exceed their quota of {}", Memory(self.options.quota));
            return Err(no_space(&cause, "raise server.image_store.quota"));
        }
        self.check_free(free, added)?;
        self.set_bytes(&mut index, key, bytes);
        Ok(())
    }

    pub(super) fn free_bytes(&self) -> Result<u64> {
        let space =
            create_folder(&self.root).and_then(|()| Ok(rustix::fs::statvfs(&self.root)?)).map_err(Error::at(&self.root))?;
        Ok(space.f_bavail.saturating_mul(space.f_frsize))
    }

    pub(super) fn check_free(&self, free: u64, added: u64) -> Result<()> {
        if free >= self.options.min_free.saturating_add(added) {
            return Ok(());
        }
        let cause = format!("the disk of the stored images would have less than {} free", Memory(self.options.min_free));
        Err(no_space(&cause, "free space on the control node, or lower server.image_store.min_free"))
    }

    /// Protects blobs until the log has their image. A hold that arrives after its release has no effect.
    pub fn hold(&self, id: u64, keys: Vec<BlobKey>) {
        lock(&self.index).holds.entry(id).or_insert((keys, Instant::now() + PUSH_TIME));
    }

    /// Ends a hold. The blobs in `committed` stay only as long as an image has them.
    pub fn release(&self, id: u64, committed: &[BlobKey]) {
        let (mut index, now) = (lock(&self.index), Instant::now());
        index.holds.entry(id).or_insert((Vec::new(), now)).1 = now;
        for key in committed {
            index.blobs.entry(key.clone()).and_modify(|entry| entry.pending = None);
        }
    }

    /// Gives up the unfinished pushes of a namespace.
    pub fn abandon(&self, namespace: &Name) {
        for (_, entry) in lock(&self.index).blobs.iter_mut().filter(|(key, _)| key.namespace == *namespace) {
            entry.pending = None;
        }
    }

    /// Gives up all pushes that no longer run, to make room for another one.
    pub fn abandon_idle(&self, now: Instant) {
        for entry in lock(&self.index).blobs.values_mut() {
            entry.pending = entry.pending.filter(|(at, origin)| *origin == Origin::Client && now < *at + PUSH_TIME);
        }
    }

    /// Deletes the blobs that no image, push or hold needs.
    ///
    /// `referenced` must come from a linearizable read that began after `since`. The image of a hold that ended before that
    /// time is then in the state, and all other holds still count.
    pub fn sweep(&self, referenced: &BTreeSet<BlobKey>, since: Instant) {
        let mut index = lock(&self.index);
        // An ended hold stays for a while, because a concurrent sweep can have an older state.
        index.holds.retain(|_, (_, end)| since < *end + PUSH_TIME);
        let Index { blobs, holds } = &mut *index;
        let held: BTreeSet<_> = holds.values().filter(|(_, end)| since <= *end).flat_map(|(keys, _)| keys).collect();
        blobs.retain(|key, entry| {
            entry.pending = entry.pending.filter(|(at, _)| since < *at + RESUME_TIME && !referenced.contains(key));
            if entry.pending.is_some() || referenced.contains(key) || held.contains(key) || Arc::strong_count(&entry.file) > 1 {
                return true;
            }
            let mut file = lock(&entry.file);
            if let Err(error) = file.delete() {
                tracing::warn!(path = %file.path.display(), %error, "cannot delete an unused blob");
                return true;
            }
            self.used.fetch_sub(entry.bytes, Relaxed);
            false
        });
    }
}
