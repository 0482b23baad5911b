//! Stops an instance.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ring_runtime::RuntimeError;
use ring_types::{InstanceId, Span};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::time::{Instant, timeout, timeout_at};

use crate::driver::Shared;
use crate::layout::InstanceDir;
use crate::observe::{State, observe};
use crate::record::{self, Record, Started, Starting};
use ring_runtime_host::proc;

/// Time limit for killed processes. Only a process that hangs in the kernel takes longer.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval of inspections without a notification.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Shared {
    /// Sends the stop signal, waits for the grace period, and then sends SIGKILL.
    pub(crate) async fn stop(self: &Arc<Self>, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        // Wait for a running start, because no process would receive the signal. A start takes milliseconds.
        self.wait_started(instance).await?;
        let path = self.dir(instance).record();
        // An unreadable record must not prevent the stop.
        let record = self.blocking(move |_| record::read::<Record>(&path)).await.ok().flatten();
        let first = record.and_then(|record| Signal::from_named_raw(record.stop_signal?)).unwrap_or(Signal::TERM);
        if !self.signal(instance, first).await? || self.wait_stopped(instance, grace.duration()).await? {
            return Ok(());
        }
        if !self.signal(instance, Signal::KILL).await? || self.wait_stopped(instance, KILL_TIMEOUT).await? {
            return Ok(());
        }
        let message = format!("instance {instance} still runs {} seconds after it was killed", KILL_TIMEOUT.as_secs());
        Err(RuntimeError::other(message))
    }

    /// Sends a signal to all processes of an instance. Returns false when none is running.
    async fn signal(self: &Arc<Self>, instance: InstanceId, signal: Signal) -> Result<bool, RuntimeError> {
        let dir = self.dir(instance);
        self.blocking(move |shared| match observe(&dir)? {
            State::Absent | State::Created | State::Exited(_) => Ok(false),
            // The shim has not recorded the process yet, so there is nothing to signal.
            State::Starting(_) => Ok(true),
            State::Running(starting, started) => {
                shared.send(&dir, &starting, started.as_ref(), signal);
                Ok(true)
            }
        })
        .await
    }

    fn send(&self, dir: &InstanceDir, starting: &Starting, started: Option<&Started>, signal: Signal) {
        // The id of a process group is not reused while its leader exists.
        if let Some(group) = started.filter(|s| s.process.alive()).and_then(|s| s.process.raw()) {
            let _ = kill_process_group(group, signal);
        }
        let mut others: Vec<i32> = Vec::new();
        if !starting.shim.alive() {
            others.extend(proc::session_of(starting.shim).iter().map(|id| id.pid));
        }
        if signal == Signal::KILL {
            others.extend(self.cgroups.of_stored(dir).map_or_default(|cgroup| cgroup.processes()));
        }
        for pid in others.into_iter().filter_map(Pid::from_raw) {
            let _ = kill_process(pid, signal);
        }
    }

    /// Kills the remaining processes of an instance without a shim and waits until they are gone. No process may outlive the
    /// removal.
    pub(crate) fn kill_leftovers(&self, dir: &InstanceDir) -> io::Result<()> {
        let Some(starting) = record::read::<Starting>(&dir.starting())?.filter(|starting| starting.boot == proc::boot_id())
        else {
            return Ok(());
        };
        let started_at = std::time::Instant::now();
        while !proc::session_of(starting.shim).is_empty() && started_at.elapsed() < KILL_TIMEOUT {
            self.send(dir, &starting, None, Signal::KILL);
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    async fn wait_stopped(self: &Arc<Self>, instance: InstanceId, time_limit: Duration) -> Result<bool, RuntimeError> {
        let deadline = Instant::now() + time_limit;
        let mut changes = self.changes();
        loop {
            changes.mark_unchanged();
            let state = self.observe(instance).await?;
            if !matches!(state, State::Starting(_) | State::Running(..)) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            // The state is read again after a change and after a timeout.
            let _ = timeout_at(deadline, timeout(POLL_INTERVAL, changes.changed())).await;
        }
    }
}
