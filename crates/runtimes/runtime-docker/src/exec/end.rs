//! Ends a command whose client is gone, or a probe after its timeout.
//!
//! The engine has no operation for this, so the agent kills the [processes](super::processes) of the command. This works only on
//! the host of the engine, and only when the agent may signal the user of the container. Otherwise the command runs until it
//! exits or its container stops.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::processes::Command;
use crate::containers::Containers;

/// Time limit for a requested command to start and for a killed command to exit.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The purpose of a command. It decides which processes end, and in which order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    User,
    Probe,
}

/// Ends a command when it is dropped, unless the command has exited.
pub(super) struct EndOnDrop {
    containers: Arc<Containers>,
    exec: String,
    purpose: Purpose,
    exited: bool,
    /// Dropping this sender allows the connection to close.
    connection: Option<oneshot::Sender<()>>,
}

impl EndOnDrop {
    pub(super) fn new(containers: Arc<Containers>, exec: String, purpose: Purpose) -> Self {
        Self { containers, exec, purpose, exited: false, connection: None }
    }

    /// Completes when the connection to the command may close. The command would take an earlier close for the regular end of its
    /// input, and could commit a part of it.
    pub(super) fn may_disconnect(&mut self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.connection = Some(sender);
        receiver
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
            let (containers, exec, purpose) = (Arc::clone(&self.containers), std::mem::take(&mut self.exec), self.purpose);
            let connection = self.connection.take();
            handle.spawn(async move {
                end(&containers, &exec, purpose).await;
                drop(connection);
            });
        }
    }
}

/// Ends a command. The engine must run on this host.
pub(crate) async fn end(containers: &Containers, exec: &str, purpose: Purpose) {
    let deadline = Instant::now() + END_TIMEOUT;
    while Instant::now() < deadline {
        let response = containers.client.request(|docker| async move { docker.inspect_exec(exec).await }).await;
        let Ok(Ok(inspected)) = response else { return };
        // The command has no process id before its start.
        if let Some(leader) = inspected.pid.and_then(|pid| i32::try_from(pid).ok()).filter(|pid| *pid > 0) {
            let command = Command { leader, container: inspected.container_id.unwrap_or_default() };
            let runs = inspected.running == Some(true);
            let killing = spawn_blocking(move || match purpose {
                // Children can outlive the shell of a probe, and keep its output open until the timeout.
                Purpose::Probe => command.kill_probe(),
                Purpose::User if runs => command.kill_session(),
                Purpose::User => {}
            });
            if killing.await.is_err() || !runs {
                return;
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
    tracing::debug!(exec, "a command did not exit in time");
}
