//! Keeps the output of removed instances, in one file for each instance.
//!
//! `docs/design/observation.md` explains the rules.

mod copy;
mod deletions;
mod file;
mod held;
mod lines;
mod origin;
mod store;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ring_proto::agent::v1::{LogSelection, LogsDeleted, Namespaces};
use ring_runtime::{Runtime, now};
use ring_support::locks::RwLocks;
use ring_types::{InstanceId, Timestamp};
use tokio::sync::{Mutex, Notify, Semaphore, watch};
use tokio::time::timeout;

use self::copy::Output;
use self::deletions::{Cause, Deletions};
pub(crate) use self::file::{BLOCK_BYTES, Reader};
pub(crate) use self::origin::Origin;
pub(crate) use self::store::{Entry, Limits};
use self::store::{Store, is_in_deleted_namespace};
use crate::blocking::blocking;
use crate::data::file::SavedValue;
use crate::short_id::short_id;

/// Number of instances whose output is copied at the same time.
const MAX_COPIES: usize = 2;
/// Longest time that the removal of an instance waits for the archive, including the copies of other instances.
const MAX_DELAY: Duration = Duration::from_mins(1);
/// Longest wait for the start of a copy. The rest of [`MAX_DELAY`] is for the copy and its file.
const TURN_TIMEOUT: Duration = Duration::from_secs(40);
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

/// The part of the output of an instance that the archive has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copied {
    All,
    NoOutput,
    /// The archive is off for the instance, or the copy has failed.
    NotAll,
}

/// The archive of this node.
pub(crate) struct Archive {
    dir: PathBuf,
    limits: Limits,
    /// Only blocking threads use it.
    store: Arc<Mutex<Store>>,
    /// The instances of this node. It is on disk, because a lost node removes its instances without their assignments.
    origins: SavedValue<BTreeMap<InstanceId, Origin>>,
    deletions: Arc<SavedValue<Deletions>>,
    /// The latest list of a control node, with sorted keys. The first value has revision 0, so it deletes nothing.
    namespaces: watch::Sender<Arc<Namespaces>>,
    namespaces_changed: Notify,
    copies: Semaphore,
    /// The instances whose output a client reads from the runtime.
    readers: RwLocks<InstanceId>,
    /// Ended jobs leave their runtime one at a time, so that they delay no start and no other removal.
    pub(crate) clearing: Mutex<()>,
}

impl Archive {
    /// The files are read at the first use, so that a large archive does not delay the start of the agent.
    pub(crate) fn open(data_dir: &Path, limits: Limits) -> Self {
        let dir = data_dir.join("log-archive");
        Self {
            store: Arc::new(Mutex::new(Store::new(dir.clone()))),
            dir,
            limits,
            origins: SavedValue::open(data_dir.join("log-origins.json")),
            deletions: Arc::new(SavedValue::open(data_dir.join("log-deletions.json"))),
            namespaces: watch::Sender::default(),
            namespaces_changed: Notify::new(),
            copies: Semaphore::new(MAX_COPIES),
            readers: RwLocks::default(),
            clearing: Mutex::new(()),
        }
    }

    pub(crate) const fn is_enabled(&self) -> bool {
        self.limits.bytes > 0
    }

    pub(crate) fn add_origins(&self, origins: Vec<(InstanceId, Origin)>) {
        let mut known = self.origins.lock();
        for (instance, origin) in origins {
            known.entry(instance).or_insert(origin);
        }
    }

    pub(crate) fn origin(&self, instance: InstanceId) -> Option<Origin> {
        self.origins.lock().get(&instance).cloned()
    }

    pub(crate) fn retain_origins(&self, keep: impl Fn(InstanceId) -> bool) {
        self.origins.lock().retain(|instance, _| keep(*instance));
    }

    /// The selected instances that this node has, or had until recently.
    pub(crate) fn origins(&self, selection: &LogSelection) -> Vec<(InstanceId, Origin)> {
        let known = self.origins.lock();
        known.iter().filter(|(_, origin)| origin.is_in(selection)).map(|(instance, origin)| (*instance, origin.clone())).collect()
    }

    pub(crate) fn set_namespaces(&self, mut namespaces: Namespaces) {
        namespaces.keys.sort_unstable();
        self.namespaces.send_replace(Arc::new(namespaces));
        self.namespaces_changed.notify_one();
    }

    /// Copies the output of an exited instance. It never fails, because the removal must continue: searches report the missing
    /// output instead.
    pub(crate) async fn add(&self, runtime: &dyn Runtime, instance: InstanceId) -> Copied {
        let Some(origin) = self.origin(instance).filter(|origin| self.is_enabled() && !origin.no_archive) else {
            return Copied::NotAll;
        };
        timeout(MAX_DELAY, self.copy(runtime, instance, origin)).await.unwrap_or_else(|_| {
            tracing::warn!(instance = short_id(instance), "cannot archive the output, because the disk does not answer");
            Copied::NotAll
        })
    }

    async fn copy(&self, runtime: &dyn Runtime, instance: InstanceId, origin: Origin) -> Copied {
        // An interrupted removal may have deleted a part of the output since the first copy.
        if self.entry(instance).await.is_some_and(|entry| entry.header.problem.is_none()) {
            return Copied::All;
        }
        let turn = timeout(TURN_TIMEOUT, self.copies.acquire()).await;
        let mut output = Output::new(self.limits.bytes);
        let problem = if turn.is_ok() {
            output.read(runtime, instance).await.err()
        } else {
            Some("the node removed too many instances at once".to_owned())
        };
        if let Some(problem) = &problem {
            tracing::warn!(instance = short_id(instance), %problem, "cannot archive all output");
        }
        if output.is_empty() && problem.is_none() {
            return Copied::NoOutput;
        }
        let (header, blocks) = output.finish(instance, origin, problem);
        let (limits, namespaces) = (self.limits, self.namespaces());
        self.with_store(move |store| {
            store.add(header, &blocks);
            store.sweep(limits, &namespaces, now());
            if store.get(instance).is_some_and(|entry| entry.header.problem.is_none()) { Copied::All } else { Copied::NotAll }
        })
        .await
    }

    pub(crate) async fn entry(&self, instance: InstanceId) -> Option<Arc<Entry>> {
        self.with_store(move |store| store.get(instance)).await
    }

    pub(crate) async fn entries(&self, selection: LogSelection) -> Vec<Arc<Entry>> {
        self.with_store(move |store| {
            let mut entries = store.select(|entry| entry.header.origin.is_in(&selection));
            entries.extend(store.held().filter(|entry| entry.header.origin.is_in(&selection)).cloned());
            entries
        })
        .await
    }

    /// The files that were written after this time.
    pub(crate) async fn entries_after(&self, time: Timestamp) -> Vec<Arc<Entry>> {
        self.with_store(move |store| store.select(|entry| entry.header.archived_at > time)).await
    }

    /// Describes the selected output that age, size or disk pressure have deleted, in the times for which `overlaps` is true.
    pub(crate) fn deletions(&self, selection: &LogSelection, overlaps: impl Fn(Timestamp, Timestamp) -> bool) -> Vec<String> {
        self.deletions.lock().describe(selection, overlaps)
    }

    /// The reader opens the file at its first block.
    pub(crate) fn reader(&self, instance: InstanceId) -> Reader {
        Reader::new(file::path(&self.dir, instance))
    }

    /// Deletes the selected output at the request of a user.
    pub(crate) async fn delete(&self, selection: LogSelection) -> Result<LogsDeleted, String> {
        self.with_store(move |store| {
            let entries = store.select(|entry| entry.header.origin.is_in(&selection));
            store.remove(&entries).map_err(|error| format!("cannot delete a file of the archive: {error}"))?;
            Ok(LogsDeleted { instances: entries.len() as u32, bytes: entries.iter().map(|entry| entry.size).sum() })
        })
        .await
    }

    /// Deletes at least this number of bytes, or the whole archive.
    pub(crate) async fn free(&self, bytes: u64) {
        let files = self.with_store(move |store| store.shrink(bytes, Entry::disk_size, Cause::DiskPressure)).await;
        if files > 0 {
            tracing::warn!(files, "deleted archived output, because the disk is nearly full");
        }
    }

    pub(crate) async fn wait_for_sweep(&self) {
        // The timeout is the interval.
        let _ = timeout(SWEEP_INTERVAL, self.namespaces_changed.notified()).await;
    }

    /// Deletes the output that exceeds a limit or has no namespace, and saves the origins and the deletions.
    pub(crate) async fn sweep(&self) {
        let (limits, namespaces) = (self.limits, self.namespaces());
        self.deletions.lock().retain(|origin| !is_in_deleted_namespace(origin, &namespaces));
        self.with_store(move |store| store.sweep(limits, &namespaces, now())).await;
        self.origins.save().await;
        self.deletions.save().await;
    }

    fn namespaces(&self) -> Arc<Namespaces> {
        Arc::clone(&self.namespaces.borrow())
    }

    async fn with_store<T: Send + 'static>(&self, work: impl FnOnce(&mut Store) -> T + Send + 'static) -> T {
        let mut store = Arc::clone(&self.store).lock_owned().await;
        let deletions = Arc::clone(&self.deletions);
        // The thread keeps the lock, because it continues when the caller is cancelled.
        blocking(move || {
            store.load();
            let result = work(&mut store);
            for (entry, cause) in store.take_deleted() {
                deletions.lock().add(&entry.header, cause);
            }
            result
        })
        .await
    }
}
