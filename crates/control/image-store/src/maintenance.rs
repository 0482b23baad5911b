//! Keeps the files of a control node equal to the images of the state.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::future::join;
use ring_state::RowKey;
use ring_store::Update;
use ring_types::Backoff;
use tokio::time::{Instant, sleep, timeout};

use crate::blobs::Blobs;
use crate::error::Result;
use crate::key::BlobKey;
use crate::read::Source;

const RETRY: Backoff = Backoff::new(Duration::from_secs(1), INTERVAL);
const INTERVAL: Duration = Duration::from_mins(1);
const SCRUB_INTERVAL: Duration = Duration::from_hours(24);

impl Blobs {
    /// Runs until the store stops.
    pub async fn maintain(self) {
        tokio::select! {
            () = self.watch_images() => {}
            () = self.keep_reconciled() => {}
            _ = join(self.encrypt_old_files(), self.scrub()) => {}
        }
    }

    async fn watch_images(&self) {
        let mut changes = self.store.watch().changes;
        while let Some(update) = changes.next().await {
            let Update::Change(change) = update else {
                self.disk.outdated.notify_one();
                continue;
            };
            for key in &*change.keys {
                match key {
                    RowKey::Image(_) | RowKey::Member(_) => {}
                    // A new namespace with this name can have another owner.
                    RowKey::Namespace(name) if change.state.namespace(name).is_none() => {
                        let name = name.clone();
                        let _ = self.on_disk(move |disk| disk.abandon(&name)).await;
                    }
                    _ => continue,
                }
                self.disk.outdated.notify_one();
            }
        }
    }

    async fn keep_reconciled(&self) {
        let mut retry = RETRY;
        loop {
            let pause = match self.reconcile().await {
                Ok(()) => {
                    retry = RETRY;
                    INTERVAL
                }
                Err(error) => {
                    let delay = retry.next_delay();
                    // Short failures are normal during a start or an election.
                    if delay == INTERVAL {
                        tracing::warn!(%error, "cannot update the stored images of this control node");
                    }
                    delay
                }
            };
            let _ = timeout(pause, self.disk.outdated.notified()).await;
        }
    }

    async fn reconcile(&self) -> Result<()> {
        let state = self.store.local_state();
        if self.disk.used_bytes() == 0 && state.images().next().is_none() {
            self.missing.store(0, Relaxed);
            return Ok(());
        }
        let mut result = self.sweep(None).await;
        let keys = self.on_disk(move |_| Vec::from_iter(BlobKey::referenced(&state))).await?;
        let missing: Vec<_> = self.incomplete(&keys).await?.into_keys().collect();
        self.missing.store(missing.len() as u64, Relaxed);
        let available = self.sizes(&missing).await;
        // One copy at a time leaves the other slots to pushes.
        for key in missing {
            let copied = if available.contains_key(&key) { self.copy(key).await } else { Err(key.missing()) };
            self.missing.fetch_sub(copied.is_ok().into(), Relaxed);
            result = result.and(copied);
        }
        result
    }

    /// Ends when all files are encrypted. The start does not wait for it, because it would pause the API for gigabytes.
    async fn encrypt_old_files(&self) {
        let mut remaining = self.disk.keys();
        while !remaining.is_empty() {
            let mut last_error = None;
            for key in std::mem::take(&mut remaining) {
                let file = key.clone();
                if let Err(error) = self.on_disk(move |disk| disk.encrypt(&file)).await.flatten() {
                    last_error = Some(error);
                    remaining.push(key);
                }
            }
            if let Some(error) = last_error {
                tracing::warn!(%error, blobs = remaining.len(), "cannot encrypt the stored images of an earlier release yet");
                sleep(INTERVAL).await;
            }
        }
    }

    /// Reads all blobs, so that damage is found while another copy is intact. The reader deletes and reports a damaged blob.
    async fn scrub(&self) {
        loop {
            let keys = BlobKey::referenced(&self.store.local_state());
            for key in keys {
                let (mut parts, mut started) = (self.read(&key, 0, Source::Local, None), Instant::now());
                while let Ok(Some(_)) = parts.next().await {
                    // At most 100 MiB/s, and less on a busy disk, which Raft may share.
                    sleep(started.elapsed().max(Duration::from_millis(20))).await;
                    started = Instant::now();
                }
            }
            sleep(SCRUB_INTERVAL).await;
        }
    }
}
