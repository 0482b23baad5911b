//! Writes the log of an instance on a thread for blocking work. A lock allows only one writer.

use std::fs::{File, TryLockError};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_runtime::LogSource;
use ring_types::Timestamp;

use crate::instance::layout::InstanceDir;
use crate::logs::{Journal, LineEnding};

/// Interval between attempts to lock the log. An agent releases the lock when it exits.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// The log of an instance with its lock.
#[derive(Clone)]
pub(crate) struct LogFile {
    inner: Arc<Mutex<Journal>>,
    /// Holds the lock until the value is dropped.
    _lock: Arc<File>,
}

impl LogFile {
    /// Opens the log. Waits until no other machine uses it.
    pub(crate) async fn open(dir: &InstanceDir, ends: LineEnding) -> io::Result<Self> {
        let lock = Arc::new(File::options().create(true).write(true).truncate(false).open(dir.lock())?);
        loop {
            match lock.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) => tokio::time::sleep(RETRY_INTERVAL).await,
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        let logs = dir.logs();
        let journal = tokio::task::spawn_blocking(move || Journal::open(&logs, ends)).await.map_err(io::Error::other)??;
        Ok(Self { inner: Arc::new(Mutex::new(journal)), _lock: lock })
    }

    /// Appends output. Returns the offset before which all output is in the log.
    pub(crate) async fn append(&self, now: Timestamp, source: LogSource, offset: u64, bytes: Vec<u8>) -> u64 {
        self.with(move |journal| {
            journal.append(now, source, offset, &bytes);
            journal.written()
        })
        .await
    }

    pub(crate) async fn add_note(&self, now: Timestamp, message: String) {
        self.with(move |journal| journal.add_note(now, &message)).await;
    }

    pub(crate) async fn finish(&self, now: Timestamp) {
        self.with(move |journal| journal.finish(now)).await;
    }

    pub(crate) fn written(&self) -> u64 {
        ring_support::lock(&self.inner).written()
    }

    /// The closure owns the lock, so that the lock is not released during a write.
    async fn with<T: Default + Send + 'static>(&self, work: impl FnOnce(&mut Journal) -> T + Send + 'static) -> T {
        let own = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&mut ring_support::lock(&own.inner)));
        done.await.unwrap_or_default()
    }
}
