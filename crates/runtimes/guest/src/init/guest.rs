//! State that the threads of the init share.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ring_guest::{StartError, ToHost, WorkloadExit, WorkloadState};
use rustix::process::Signal;
use rustix::time::{ClockId, Timespec, clock_settime};

use super::exec::ExecSessions;
use super::exec_stub::ExecEnvironment;
use super::output::OutputBuffer;
use super::reaper::Reaper;
use super::root::InitContext;
use super::stats::StatsCollector;

/// The kernel creates a new id at each boot. The test init also reads it.
const BOOT_ID: &str = "/proc/sys/kernel/random/uuid";

const CLOCK_TOLERANCE_MS: u64 = 100;

pub(super) struct Guest {
    pub(super) context: InitContext,
    pub(super) boot_id: String,
    pub(super) reaper: Reaper,
    pub(super) stats: StatsCollector,
    inner: Mutex<Inner>,
    changed: Condvar,
}

/// The state that changes, behind one lock.
pub(super) struct Inner {
    pub(super) phase: Phase,
    /// Process id of the workload, and the time of its execution.
    pub(super) started: Option<(i32, u64)>,
    /// Signals that arrived before the process existed.
    pub(super) pending_signals: Vec<Signal>,
    pub(super) output: OutputBuffer,
    /// The host has stored the exit status.
    pub(super) exit_acknowledged: bool,
    pub(super) session: Session,
}

/// State of one connection to the host.
#[derive(Default)]
pub(super) struct Session {
    /// Number of the connection. Messages of earlier connections are dropped.
    pub(super) number: u64,
    /// Messages for the host that cannot be derived from other state.
    pub(super) outbox: VecDeque<ToHost>,
    pub(super) execs: ExecSessions,
    /// The host has requested statistics.
    pub(super) stats_requested: bool,
}

/// Progress of the workload.
#[derive(Clone, Debug)]
pub(super) enum Phase {
    /// The host has not sent a workload.
    Waiting,
    /// The init prepares mounts, files and the network.
    Starting,
    /// The workload is running.
    Running(Arc<ExecEnvironment>),
    /// The process has exited. The init kills its descendants and collects the output.
    Ending,
    /// The workload has ended.
    Ended(WorkloadExit),
    /// The workload was not executed.
    Failed(StartError),
}

impl Guest {
    /// Creates a guest that waits for its workload, or one that has already failed.
    pub(super) fn new(world: InitContext, failed: Option<StartError>) -> Self {
        let boot = std::fs::read_to_string(BOOT_ID).unwrap_or_default().trim().to_owned();
        let whole_machine = world.test.is_none();
        let inner = Inner {
            phase: failed.map_or(Phase::Waiting, Phase::Failed),
            started: None,
            pending_signals: Vec::new(),
            output: OutputBuffer::default(),
            exit_acknowledged: false,
            session: Session::default(),
        };
        Self {
            context: world,
            boot_id: boot,
            reaper: Reaper::default(),
            stats: StatsCollector::new(whole_machine),
            inner: Mutex::new(inner),
            changed: Condvar::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state and wakes all waiting threads.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Inner) -> T) -> T {
        let result = change(&mut self.lock());
        self.changed.notify_all();
        result
    }

    /// Waits until the closure returns a value.
    pub(super) fn wait_for<T>(&self, mut check: impl FnMut(&mut Inner) -> Option<T>) -> T {
        let mut inner = self.lock();
        loop {
            if let Some(found) = check(&mut inner) {
                return found;
            }
            inner = self.changed.wait(inner).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits until the closure returns a value, or until the time limit.
    pub(super) fn wait_timeout<T>(&self, limit: Duration, mut check: impl FnMut(&mut Inner) -> Option<T>) -> Option<T> {
        let mut found = None;
        let inner = self.lock();
        let waiting = self.changed.wait_timeout_while(inner, limit, |inner| {
            found = check(inner);
            found.is_none()
        });
        drop(waiting);
        found
    }

    /// Never sets the clock back, because the message may have waited. A test has the clock of its host.
    pub(super) fn advance_clock(&self, host_time: u64) {
        if self.context.test.is_none() && host_time > now() + CLOCK_TOLERANCE_MS {
            let time = Timespec { tv_sec: (host_time / 1000) as i64, tv_nsec: (host_time % 1000 * 1_000_000) as _ };
            let _ = clock_settime(ClockId::Realtime, time);
        }
    }

    /// Queues a message for the host. Drops it if the connection has changed.
    pub(super) fn send(&self, session: u64, message: ToHost) {
        self.change(|inner| {
            if inner.session.number == session {
                inner.session.outbox.push_back(message);
            }
        });
    }
}

impl Phase {
    pub(super) const fn state(&self) -> WorkloadState {
        match self {
            Self::Waiting => WorkloadState::Waiting,
            Self::Starting | Self::Running(_) | Self::Ending => WorkloadState::Started,
            Self::Ended(_) => WorkloadState::Ended,
            Self::Failed(_) => WorkloadState::Failed,
        }
    }
}

/// Milliseconds since 1970.
pub(super) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
