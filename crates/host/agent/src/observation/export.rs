//! Exports the output of instances to a collector, at least once. The files of the runtimes and the archive are the buffer.
//!
//! `docs/design/observation.md` explains the rules.

mod cursor;
mod follower;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::BoxFuture;
use ring_runtime::{Runtime, now};
use ring_types::output::OutputBatch;
use ring_types::{InstanceId, RuntimeKind, Timestamp};
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, MissedTickBehavior, timeout};
use tokio_util::sync::CancellationToken;

use self::cursor::Cursor;
use crate::data::file::SavedValue;
use crate::observation::archive::{Archive, Copied, Origin};

const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest time between two warnings about gaps.
const WARNING_INTERVAL: Duration = Duration::from_mins(1);
/// Longest delay of the removal of an instance whose output the archive does not keep.
const REMOVAL_DELAY: Duration = Duration::from_secs(5);
/// Bytes of all batches that wait for the collector.
const MAX_BYTES: usize = 4 << 20;
/// Number of archive files that are exported at the same time.
const MAX_FILES: usize = 4;
/// Number of removed instances that wait for their export.
const MAX_WAITING: usize = 10_000;

/// The receiver of the output of instances.
pub trait Collector: Debug + Send + Sync + 'static {
    /// Returns when the batch must not be sent again. It can take any time.
    fn send(&self, batch: OutputBatch) -> BoxFuture<'_, ()>;
}

/// The content of `log-cursors.json`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Cursors {
    /// An archive file up to this time is exported unless its instance is listed. A newer one may have missed the last save.
    exported_until: Option<Timestamp>,
    instances: BTreeMap<InstanceId, Progress>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Progress {
    origin: Origin,
    /// None for an instance that was found in the archive.
    runtime: Option<RuntimeKind>,
    /// The position after the last confirmed record. None after the end of the output.
    cursor: Option<Cursor>,
}

/// Connects the follower of an instance with its removal.
#[derive(Clone, Default)]
struct Signals {
    /// The runtime is about to delete the output.
    removed: CancellationToken,
    finished: CancellationToken,
}

#[derive(Default)]
struct Followers {
    signals: BTreeMap<InstanceId, Signals>,
    /// The instances whose followers have no task yet.
    new: Vec<InstanceId>,
}

/// The export of this node.
pub(crate) struct Export {
    collector: Arc<dyn Collector>,
    archive: Arc<Archive>,
    runtimes: BTreeMap<RuntimeKind, Arc<dyn Runtime>>,
    /// Its lock precedes that of `followers`.
    cursors: SavedValue<Cursors>,
    followers: Mutex<Followers>,
    has_new: Notify,
    /// One permit for each byte of [`MAX_BYTES`].
    memory: Semaphore,
    files: Semaphore,
    /// The number of gaps since the last warning.
    gaps: AtomicU64,
}

impl Export {
    pub(crate) fn open(
        data_dir: &Path,
        collector: Arc<dyn Collector>,
        archive: Arc<Archive>,
        runtimes: BTreeMap<RuntimeKind, Arc<dyn Runtime>>,
    ) -> Self {
        let export = Self {
            collector,
            archive,
            runtimes,
            cursors: SavedValue::open(data_dir.join("log-cursors.json")),
            followers: Mutex::default(),
            has_new: Notify::new(),
            memory: Semaphore::new(MAX_BYTES),
            files: Semaphore::new(MAX_FILES),
            gaps: AtomicU64::new(0),
        };
        let mut cursors = export.cursors.lock();
        cursors.exported_until.get_or_insert_with(now);
        for (instance, _) in cursors.instances.iter().filter(|(_, progress)| progress.cursor.is_some()) {
            export.request_follower(*instance);
        }
        drop(cursors);
        export
    }

    /// Starts the export of an instance that has run. A repeated call has no effect.
    pub(crate) fn begin(&self, instance: InstanceId, runtime: RuntimeKind) {
        if let Some(origin) = self.archive.origin(instance) {
            self.add(instance, origin, Some(runtime));
        }
    }

    fn add(&self, instance: InstanceId, origin: Origin, runtime: Option<RuntimeKind>) {
        let mut cursors = self.cursors.lock();
        if !origin.no_export && !cursors.instances.contains_key(&instance) {
            cursors.instances.insert(instance, Progress { origin, runtime, cursor: Some(Cursor::default()) });
            self.request_follower(instance);
        }
    }

    fn request_follower(&self, instance: InstanceId) {
        let mut followers = self.followers();
        followers.signals.insert(instance, Signals::default());
        followers.new.push(instance);
        self.has_new.notify_one();
    }

    /// Precedes the removal of an instance. It waits only if the archive has no copy, and only for a limited time.
    pub(crate) async fn release(&self, instance: InstanceId, copied: Copied) {
        let Some(signals) = self.followers().signals.get(&instance).cloned() else { return };
        match copied {
            Copied::All => {}
            Copied::NoOutput => self.finish(instance),
            Copied::NotAll if signals.removed.is_cancelled() => {}
            // After the timeout, the follower reports the gap.
            Copied::NotAll => drop(timeout(REMOVAL_DELAY, signals.finished.cancelled()).await),
        }
        signals.removed.cancel();
    }

    /// Runs the followers and saves their cursors. `exists` tells whether the node still has an instance. Never returns.
    pub(crate) async fn run(self: Arc<Self>, exists: impl Fn(InstanceId) -> bool) -> String {
        self.recover().await;
        tokio::select! {
            why = self.run_followers() => why,
            why = self.save_periodically(exists) => why,
        }
    }

    /// Adds the instances that began and were removed between the last save and the end of the previous run.
    async fn recover(&self) {
        let Some(time) = self.cursors.lock().exported_until else { return };
        for entry in self.archive.entries_after(time).await {
            self.add(entry.header.instance, entry.header.origin.clone(), None);
        }
    }

    async fn save_periodically(&self, exists: impl Fn(InstanceId) -> bool) -> String {
        let (mut ticks, mut warned_at) = (tokio::time::interval(SAVE_INTERVAL), None::<Instant>);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.forget_removed(&exists, MAX_WAITING);
            self.save().await;
            if self.gaps.load(Ordering::Relaxed) > 0 && warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                warned_at = Some(Instant::now());
                let gaps = self.gaps.swap(0, Ordering::Relaxed);
                tracing::warn!(gaps, "output was deleted before its export; check the collector and [server.logs]");
            }
        }
    }

    pub(crate) async fn save(&self) {
        self.cursors.save().await;
    }

    /// Deletes the cursors of removed instances whose export is complete, and the oldest ones above `limit`.
    fn forget_removed(&self, exists: impl Fn(InstanceId) -> bool, limit: usize) {
        let all: Vec<_> = self.cursors.lock().instances.iter().map(|(id, progress)| (*id, progress.cursor.is_some())).collect();
        let (waiting, complete): (Vec<_>, Vec<_>) = all.into_iter().filter(|(id, _)| !exists(*id)).partition(|(_, waits)| *waits);
        // Ids begin with their time of creation.
        let excess = &waiting[..waiting.len().saturating_sub(limit)];
        self.gaps.fetch_add(excess.len() as u64, Ordering::Relaxed);
        for (instance, _) in complete.iter().chain(excess) {
            self.finish(*instance);
            let mut cursors = self.cursors.lock();
            cursors.instances.remove(instance);
            cursors.exported_until = Some(now());
        }
    }

    fn advance(&self, instance: InstanceId, cursor: Cursor) {
        if let Some(saved) = self.cursors.lock().instances.get_mut(&instance).and_then(|progress| progress.cursor.as_mut()) {
            *saved = cursor;
        }
    }

    fn finish(&self, instance: InstanceId) {
        if let Some(progress) = self.cursors.lock().instances.get_mut(&instance) {
            progress.cursor = None;
        }
        if let Some(signals) = self.followers().signals.remove(&instance) {
            signals.finished.cancel();
        }
    }

    fn followers(&self) -> MutexGuard<'_, Followers> {
        ring_support::lock(&self.followers)
    }
}
