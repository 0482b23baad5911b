//! Ends a command whose client is gone.
//!
//! The engine has no operation for this, so the agent kills the processes of the command. It finds them by the session of the
//! command and the control groups of the container. This works only on the host of the engine, and only when the agent may signal
//! the user of the container. Otherwise the command runs until it exits or its container stops.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::ExecInspectResponse;
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use crate::containers::Containers;

/// Time limit for a requested command to start and for a killed command to exit.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Ends a command when it is dropped, unless the command has exited.
pub(super) struct EndOnDrop {
    containers: Arc<Containers>,
    exec: String,
    exited: bool,
}

impl EndOnDrop {
    pub(super) fn new(containers: Arc<Containers>, exec: String) -> Self {
        Self { containers, exec, exited: false }
    }

    /// Records that the command has exited.
    pub(super) fn set_exited(&mut self) {
        self.exited = true;
    }
}

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        if self.exited || !self.containers.is_local() {
            return;
        }
        // Without a Tokio runtime, the agent itself is stopping.
        if let Ok(handle) = Handle::try_current() {
            let (containers, exec) = (Arc::clone(&self.containers), std::mem::take(&mut self.exec));
            handle.spawn(async move { end(&containers, &exec).await });
        }
    }
}

async fn end(containers: &Containers, exec: &str) {
    let deadline = Instant::now() + END_TIMEOUT;
    let mut killed = BTreeSet::new();
    while Instant::now() < deadline {
        let response = containers.client.request(|docker| async move { docker.inspect_exec(exec).await }).await;
        let Ok(Ok(inspected)) = response else { return };
        let started = inspected.pid.is_some_and(|pid| pid > 0);
        if started && inspected.running != Some(true) {
            return;
        }
        if started {
            killed.extend(kill(&inspected));
        }
        sleep(CHECK_INTERVAL).await;
    }
    tracing::debug!(exec, ?killed, "a command did not exit in time");
}

/// Kills the processes of a command and returns their ids.
fn kill(inspected: &ExecInspectResponse) -> Vec<i32> {
    let leader = inspected.pid.and_then(|pid| i32::try_from(pid).ok()).filter(|pid| *pid > 0);
    let (Some(leader), Some(container)) = (leader, inspected.container_id.as_deref()) else { return Vec::new() };
    let all = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let ours = pids.filter(|pid| session(*pid) == Some(leader) && is_in_container(*pid, container));
    let kill = |pid: &i32| Pid::from_raw(*pid).is_some_and(|pid| kill_process(pid, Signal::KILL).is_ok());
    ours.filter(kill).collect()
}

/// The session id of a process. It is the fourth field after the name, which can contain any character.
fn session(pid: i32) -> Option<i32> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(')')?.1.split_ascii_whitespace().nth(3)?.parse().ok()
}

/// Whether a process belongs to the container. Process ids are reused, so the session alone is not sufficient.
fn is_in_container(pid: i32, container: &str) -> bool {
    let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    !container.is_empty() && groups.contains(container)
}
