//! The image store of a running control node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use futures::future::{BoxFuture, Shared};
use ring_dispatcher::Peers;
use ring_store::Store;
use ring_types::MemberId;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::disk::{Disk, Origin, Progress};
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::part::Part;

pub(crate) type RunningCopy = Shared<BoxFuture<'static, Result<()>>>;

/// Clones share the same data.
#[derive(Clone)]
pub struct Blobs {
    pub(crate) disk: Arc<Disk>,
    pub(crate) store: Store,
    pub(crate) peers: Peers,
    pub(crate) member: MemberId,
    pub(crate) copies: Arc<Mutex<BTreeMap<BlobKey, RunningCopy>>>,
    pub(crate) copy_slots: Arc<Semaphore>,
    pub(crate) missing: Arc<AtomicU64>,
    write_slots: Arc<Semaphore>,
    stop: CancellationToken,
}

/// The values for the metrics of one control node.
pub struct Usage {
    pub bytes: u64,
    pub quota: u64,
    /// Blobs of stored images that the last repair could not copy.
    pub missing: u64,
    pub damaged: u64,
}

impl Blobs {
    pub fn new(disk: Disk, store: Store, peers: Peers, stop: CancellationToken) -> Self {
        let slots = || Arc::new(Semaphore::new(disk.options.max_transfers));
        let (copy_slots, write_slots, member) = (slots(), slots(), store.status().id);
        let (copies, missing) = Default::default();
        Self { disk: Arc::new(disk), store, peers, member, copies, copy_slots, missing, write_slots, stop }
    }

    pub fn usage(&self) -> Usage {
        let (disk, missing) = (&self.disk, self.missing.load(Relaxed));
        Usage { bytes: disk.used_bytes(), quota: disk.options.quota, missing, damaged: disk.damaged_count() }
    }

    /// Keeps files, hashes and zstd away from the threads that serve Raft and the sessions.
    pub(crate) async fn on_disk<T: Send + 'static>(&self, work: impl FnOnce(&Arc<Disk>) -> T + Send + 'static) -> Result<T> {
        let disk = self.disk.clone();
        tokio::task::spawn_blocking(move || work(&disk)).await.map_err(Error::unavailable)
    }

    /// Runs work that outlives its request, until the control node stops.
    pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(
        &self,
        work: impl FnOnce(Self) -> F,
    ) -> tokio::task::JoinHandle<Option<F::Output>> {
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(work(self.clone())))
    }

    /// An unreadable file counts as absent, so that other control nodes can serve it.
    pub(crate) async fn progress(&self, keys: &[BlobKey]) -> Result<Vec<Progress>> {
        let keys = keys.to_vec();
        self.on_disk(move |disk| keys.iter().map(|key| disk.progress(key).unwrap_or_default()).collect()).await
    }

    /// The blobs that this control node lacks, with the offsets of their uploads.
    pub(crate) async fn incomplete(&self, keys: &[BlobKey]) -> Result<BTreeMap<BlobKey, u64>> {
        let all = keys.iter().zip(self.progress(keys).await?);
        Ok(all.filter(|(_, progress)| !progress.is_complete()).map(|(key, progress)| (key.clone(), progress.offset)).collect())
    }

    /// Stores a part. If space is short, it first deletes all blobs that are no longer needed.
    pub(crate) async fn write(&self, key: &BlobKey, part: &Arc<Part>, origin: Origin) -> Result<Progress> {
        let _slot = self.write_slots.acquire().await;
        let append = || {
            let (key, part) = (key.clone(), part.clone());
            self.on_disk(move |disk| disk.append(&key, &part, origin))
        };
        match append().await? {
            Err(Error::NoSpace(_)) => {
                self.on_disk(|disk| disk.abandon_idle(Instant::now())).await?;
                self.sweep(Some(key.clone())).await?;
                append().await?
            }
            result => result,
        }
    }

    pub(crate) async fn sweep(&self, except: Option<BlobKey>) -> Result<()> {
        let since = Instant::now();
        let state = self.store.read().await.map_err(Error::unavailable)?;
        self.on_disk(move |disk| disk.sweep(&BlobKey::referenced(&state).into_iter().chain(except).collect(), since)).await
    }
}
