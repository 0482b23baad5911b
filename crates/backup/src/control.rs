//! Cancellation, and background work that a cancelled call does not wait for.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use crate::error::{Error, Result, catch_panic};

pub(crate) const POLL: Duration = Duration::from_millis(100);
/// Each job holds about one pack, so this number limits the memory of a call.
const JOBS: usize = 4;

/// Each transfer resets `bytes` and `total`.
#[derive(Debug, Default)]
pub struct Progress {
    /// Includes unchanged files. Can exceed `total` if files grow.
    pub bytes: AtomicU64,
    /// Zero while the size is unknown.
    pub total: AtomicU64,
    /// Makes each call fail within about a second.
    pub cancelled: AtomicBool,
}

impl Progress {
    pub(crate) fn start(&self, total: u64) {
        self.bytes.store(0, Relaxed);
        self.total.store(total, Relaxed);
    }

    pub(crate) fn advance(&self, bytes: u64) -> Result<()> {
        self.bytes.fetch_add(bytes, Relaxed);
        self.check()
    }

    pub(crate) fn check(&self) -> Result<()> {
        if self.cancelled.load(Relaxed) { Err(Error::new("the operation was cancelled: start it again")) } else { Ok(()) }
    }

    pub(crate) fn wait<T>(&self, results: &Receiver<Result<T>>) -> Result<T> {
        loop {
            self.check()?;
            match results.recv_timeout(POLL) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(Error::internal("a backup thread ended early")),
            }
        }
    }

    /// For work that cannot be interrupted, such as a sync. After a cancellation, the work ends in the background.
    pub(crate) fn detach<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        self.check()?;
        self.wait(&spawn(work)?)
    }
}

pub(crate) fn spawn<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<Receiver<Result<T>>> {
    let (sender, receiver) = channel();
    let thread = std::thread::Builder::new().name("backup".into());
    thread.spawn(move || drop(sender.send(catch_panic(work)))).map_err(Error::internal)?;
    Ok(receiver)
}

/// Parallel jobs whose results arrive in the order of their start.
pub(crate) struct Jobs<T> {
    progress: Arc<Progress>,
    running: VecDeque<Receiver<Result<T>>>,
}

impl<T: Send + 'static> Jobs<T> {
    pub(crate) fn new(progress: &Arc<Progress>) -> Self {
        Self { progress: progress.clone(), running: VecDeque::new() }
    }

    /// Waits for the oldest result if the queue is full.
    pub(crate) fn push(&mut self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<Option<T>> {
        self.running.push_back(spawn(work)?);
        if self.running.len() < JOBS { Ok(None) } else { self.pop() }
    }

    pub(crate) fn pop(&mut self) -> Result<Option<T>> {
        self.running.pop_front().map(|job| self.progress.wait(&job)).transpose()
    }
}
