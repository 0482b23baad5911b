//! Cancellation, patience, and background work that a cancelled call does not wait for.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring_support::lock;

use crate::error::{Error, Result, catch_panic};

pub(crate) const POLL: Duration = Duration::from_millis(100);
/// Each job holds about one pack, so this number limits the memory of a call.
const JOBS: usize = 4;
const CLEAN_UP_TIME: Duration = Duration::from_secs(5);

/// How long a call bears a target that makes no progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// A request fails after this time without a moved byte.
    pub(crate) silence: Duration,
    /// A request is repeated for this time.
    pub(crate) retries: Duration,
    /// `None` waits as long as the other program refreshes its lock.
    pub(crate) locks: Option<Duration>,
}

impl Patience {
    pub(crate) const fn short(time: Duration) -> Self {
        Self { silence: Duration::from_secs(time.as_secs() / 2), retries: time, locks: Some(time) }
    }
}

impl Default for Patience {
    /// The times of restic.
    fn default() -> Self {
        Self { silence: Duration::from_mins(5), retries: Duration::from_mins(15), locks: None }
    }
}

/// Each transfer resets `bytes` and `total`. By default, a failed request is repeated for 15 minutes.
#[derive(Debug, Default)]
pub struct Progress {
    /// Includes unchanged files. Can exceed `total` if files grow.
    pub bytes: AtomicU64,
    /// Zero while the size is unknown.
    pub total: AtomicU64,
    /// Makes each call fail within about a second.
    pub cancelled: AtomicBool,
    pub(crate) patience: Patience,
    notices: Mutex<BTreeMap<u64, String>>,
}

impl Progress {
    /// For calls that a user waits for. Retries and the wait for a lock end after about 30 seconds.
    pub fn impatient() -> Self {
        Self::with(Patience::short(Duration::from_secs(30)))
    }

    pub(crate) fn with(patience: Patience) -> Self {
        Self { patience, ..Self::default() }
    }

    /// One line with the cause, while a call repeats a request or waits for a lock.
    pub fn waiting(&self) -> Option<String> {
        lock(&self.notices).values().next().cloned()
    }

    pub(crate) fn notice(&self) -> Notice<'_> {
        Notice { progress: self, id: rand::random() }
    }

    pub(crate) fn sleep(&self, time: Duration) -> Result<()> {
        (0..time.div_duration_f64(POLL) as u32).try_for_each(|_| self.check().map(|()| std::thread::sleep(POLL)))
    }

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

    /// For work that should also follow a failure or a cancellation. If it takes long, it ends in the background.
    pub(crate) fn clean_up(&self, work: impl FnOnce() -> Result<()> + Send + 'static) {
        let (Ok(done), start) = (spawn(work), Instant::now()) else { return };
        let limit = || if self.cancelled.load(Relaxed) { 2 * POLL } else { CLEAN_UP_TIME };
        while matches!(done.recv_timeout(POLL), Err(RecvTimeoutError::Timeout)) && start.elapsed() < limit() {}
    }
}

/// A cause for [`Progress::waiting`], until it is dropped.
pub(crate) struct Notice<'a> {
    progress: &'a Progress,
    id: u64,
}

impl Notice<'_> {
    pub(crate) fn show(&self, line: String) {
        lock(&self.progress.notices).insert(self.id, line.replace(char::is_control, " "));
    }
}

impl Drop for Notice<'_> {
    fn drop(&mut self) {
        lock(&self.progress.notices).remove(&self.id);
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
