//! The thread of one volume stream.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures::future::OptionFuture;
use futures::{StreamExt as _, stream};
use ring_restic::Progress;
use ring_runtime::{ExecEvent, ExecSession, RuntimeError};
use ring_types::VolumeNote;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::pipe::{self, Input};
use super::{MAX_THREADS, Result};
use crate::context::Context;
use crate::instance::instances::Instances;

pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);
pub(super) const CANCELLED: &str = "the transfer was cancelled: start it again";
/// Longest wait for instances that start or stop.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(10);
/// These two limit the waiting output to 1 MiB.
const OUTPUT_QUEUE: usize = 8;
const MAX_WRITE: usize = 128 << 10;

type Event = Result<ExecEvent, RuntimeError>;

/// Connects blocking work to its stream. Writes become the output.
pub(super) struct Job {
    pub(super) context: Arc<Context>,
    pub(super) instances: Arc<Instances>,
    pub(super) progress: Arc<Progress>,
    pub(super) cancelled: CancellationToken,
    pub(super) tokio: Handle,
    events: mpsc::Sender<Event>,
}

impl Job {
    pub(super) fn start(
        context: Arc<Context>,
        instances: Arc<Instances>,
        progress_interval: Option<Duration>,
        work: impl FnOnce(&Self, Input) -> Result<()> + Send + 'static,
    ) -> Result<ExecSession, RuntimeError> {
        let full = |_| RuntimeError::other(format!("{MAX_THREADS} transfers have not ended: check the disks of the node"));
        let permit = Arc::clone(&context.volumes.threads).try_acquire_owned().map_err(full)?;
        let ((events, receiver), (feed, input)) = (mpsc::channel(OUTPUT_QUEUE), pipe::open());
        // A user waits for the work without reports.
        let progress = Arc::new(if progress_interval.is_some() { Progress::default() } else { Progress::impatient() });
        let cancelled = CancellationToken::new();
        let reader = Reader {
            receiver,
            progress_interval,
            progress: Arc::clone(&progress),
            cause: String::new(),
            cancelled: cancelled.clone(),
        };
        let job = Self { context, instances, progress, cancelled, tokio: Handle::current(), events };
        let thread = std::thread::Builder::new().name("volume".into()).spawn(move || {
            let result = catch_unwind(AssertUnwindSafe(|| work(&job, input)));
            let result = result.unwrap_or_else(|_| Err("internal error of the agent: see its log".into()));
            drop(permit);
            // These calls fail only after a cancellation.
            if result.as_ref().is_err_and(|error| error.downcast_ref().is_some_and(ring_restic::Error::is_damage)) {
                let _ = job.note(&VolumeNote::Damage);
            }
            let _ = job.send(result.map(|()| ExecEvent::Exited(0)).map_err(|error| RuntimeError::other(error.to_string())));
        });
        thread.map_err(|error| RuntimeError::other(format!("cannot start a thread: {}: try again", error.kind())))?;
        let events = stream::unfold(reader, |mut reader| async move { Some((reader.next().await?, reader)) });
        Ok(ExecSession { events: events.boxed(), input: Box::new(feed) })
    }

    /// Blocks until a future is ready. Fails after a cancellation.
    pub(super) fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        Ok(self.tokio.block_on(self.cancelled.run_until_cancelled(future)).ok_or(CANCELLED)?)
    }

    /// Repeats a check of the instances until it succeeds, or returns its last error.
    pub(super) fn settle<T>(&self, check: impl AsyncFn() -> Result<T>) -> Result<T> {
        self.wait(async {
            let deadline = Instant::now() + SETTLE_TIMEOUT;
            loop {
                match check().await {
                    Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                    result => return result,
                }
            }
        })?
    }

    pub(super) fn note(&self, note: &VolumeNote) -> Result<()> {
        Ok(self.send(encode(note))?)
    }

    pub(super) fn note_progress(&self) -> Result<()> {
        self.note(&progress_note(&self.progress))
    }

    fn send(&self, event: Event) -> io::Result<()> {
        self.events.blocking_send(event).map_err(|_| io::Error::other(CANCELLED))
    }
}

impl Write for &Job {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(MAX_WRITE);
        self.send(Ok(ExecEvent::Stdout(Bytes::copy_from_slice(&bytes[..length])))).map(|()| length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Dropping it cancels the job.
struct Reader {
    receiver: mpsc::Receiver<Event>,
    progress_interval: Option<Duration>,
    progress: Arc<Progress>,
    /// The last reported cause of a wait.
    cause: String,
    cancelled: CancellationToken,
}

impl Reader {
    async fn next(&mut self) -> Option<Event> {
        tokio::select! {
            event = self.receiver.recv() => event,
            Some(()) = OptionFuture::from(self.progress_interval.map(sleep)) => Some(encode(&self.next_note())),
        }
    }

    fn next_note(&mut self) -> VolumeNote {
        let cause = self.progress.waiting().unwrap_or_default();
        if cause == self.cause {
            return progress_note(&self.progress);
        }
        self.cause.clone_from(&cause);
        VolumeNote::Waiting { cause }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.progress.cancelled.store(true, Relaxed);
        self.cancelled.cancel();
    }
}

fn progress_note(progress: &Progress) -> VolumeNote {
    VolumeNote::Progress { bytes: progress.bytes.load(Relaxed), total: progress.total.load(Relaxed) }
}

fn encode(note: &VolumeNote) -> Event {
    serde_json::to_vec(note).map(|json| ExecEvent::Stderr(json.into())).map_err(|error| RuntimeError::other(error.to_string()))
}
