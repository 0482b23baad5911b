//! Group commit: one thread makes all pending writes durable with a single sync.

use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use fail::fail_point;
use openraft::storage::IOFlushed;
use tokio::sync::{mpsc, oneshot};

use crate::StoreError;
use crate::disk::Disk;
use crate::lock::Mutex;
use crate::raft::types::Types;

/// Maximum number of writes that wait for a sync. Further writers have to wait.
const QUEUE: usize = 4096;

/// A request for a sync of all previous writes.
pub(crate) enum SyncRequest {
    /// Appended log entries.
    Append(IOFlushed<Types>),
    /// A vote, or another caller that waits.
    Sync(oneshot::Sender<io::Result<()>>),
}

impl SyncRequest {
    fn complete(self, result: &io::Result<()>) {
        let result = result.as_ref().copied().map_err(|e| io::Error::new(e.kind(), e.to_string()));
        match self {
            Self::Append(callback) => callback.io_completed(result),
            // The caller may have stopped waiting.
            Self::Sync(sender) => drop(sender.send(result)),
        }
    }
}

/// The start of the current flush. Unlike a [`Flusher`], a copy does not keep the database open.
#[derive(Clone, Default)]
pub(crate) struct FlushTimer(Arc<Mutex<Option<Instant>>>);

impl FlushTimer {
    /// Zero between two flushes.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0.lock().map_or(Duration::ZERO, |start| start.elapsed())
    }
}

/// The queue to the flush thread. The thread ends after a last sync when all copies are dropped.
///
/// To stop a replica, wait until the database is closed. Otherwise the process can abort, because the thread is still in RocksDB.
#[derive(Clone)]
pub(crate) struct Flusher(Arc<Queue>);

struct Queue {
    /// None while the queue is dropped.
    sender: Option<mpsc::Sender<SyncRequest>>,
    thread: Option<JoinHandle<()>>,
    timer: FlushTimer,
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.sender = None;
        // Unit tests drop the queue without stopping a replica, so they wait here. Other code must not wait: the last copy is
        // dropped in the async runtime or in the flush thread itself.
        if cfg!(test)
            && let Some(thread) = self.thread.take()
            && thread.thread().id() != thread::current().id()
            && thread.join().is_err()
        {
            tracing::error!("the flush thread panicked");
        }
    }
}

impl Flusher {
    pub(crate) fn start(disk: Arc<Disk>) -> Result<Self, StoreError> {
        let (sender, receiver) = mpsc::channel(QUEUE);
        let path = disk.dir().root().to_owned();
        let timer = FlushTimer::default();
        let thread_timer = timer.clone();
        let thread = thread::Builder::new().name("ring-flush".to_owned()).spawn(move || run(&disk, receiver, &thread_timer));
        match thread {
            Ok(thread) => Ok(Self(Arc::new(Queue { sender: Some(sender), thread: Some(thread), timer }))),
            Err(e) => Err(StoreError::Disk { action: "start the flush thread for", path, cause: e.to_string() }),
        }
    }

    pub(crate) fn timer(&self) -> FlushTimer {
        self.0.timer.clone()
    }

    /// Completes `request` after the next sync.
    pub(crate) async fn enqueue(&self, request: SyncRequest) -> io::Result<()> {
        let ended = || io::Error::other("the flush thread has ended");
        self.0.sender.as_ref().ok_or_else(ended)?.send(request).await.map_err(|_| ended())
    }

    /// Waits until all previous writes are durable.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.enqueue(SyncRequest::Sync(sender)).await?;
        receiver.await.map_err(|_| io::Error::other("the flush thread has ended"))?
    }
}

fn run(disk: &Disk, mut queue: mpsc::Receiver<SyncRequest>, timer: &FlushTimer) {
    let mut round = Vec::new();
    while queue.blocking_recv_many(&mut round, QUEUE) > 0 {
        *timer.0.lock() = Some(Instant::now());
        fail_point!("log-before-flush");
        let result = disk.flush();
        fail_point!("log-after-flush");
        for waiting in round.drain(..) {
            waiting.complete(&result);
        }
        // Errors are already reported, here and below.
        let _ = result.and_then(|()| disk.write_marker());
        *timer.0.lock() = None;
    }
    // Also sync the applied rows, although the log could restore them.
    let _ = disk.flush().and_then(|()| disk.write_marker());
}
