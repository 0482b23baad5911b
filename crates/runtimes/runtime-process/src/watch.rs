//! Watches running instances and detects their exit.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime_host::proc::wait_exit;
use ring_types::InstanceId;

use crate::driver::Shared;
use crate::observe::{State, observe};

/// Delay before an instance in a transitional state is inspected again.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl Shared {
    /// Watches an instance until it has exited. Does nothing if it is already watched.
    pub(crate) fn watch(self: &Arc<Self>, instance: InstanceId) {
        if ring_support::lock(&self.watched).insert(instance) {
            let shared = Arc::clone(self);
            tokio::spawn(async move {
                let ended = shared.ended.clone();
                ended.run_until_cancelled(shared.watch_until_exit(instance)).await;
                ring_support::lock(&shared.watched).remove(&instance);
            });
        }
    }

    async fn watch_until_exit(self: &Arc<Self>, instance: InstanceId) {
        loop {
            match self.observe(instance).await {
                // A shim exits after it has recorded the exit. Without a shim, the process itself is watched.
                Ok(State::Running(starting, Some(started))) if !starting.shim.alive() => {
                    // The shim may have ended before this task first saw it.
                    self.changed(instance);
                    wait_exit(started.process).await;
                }
                Ok(State::Starting(starting) | State::Running(starting, _)) if starting.shim.alive() => {
                    wait_exit(starting.shim).await;
                    self.changed(instance);
                }
                Ok(State::Starting(_) | State::Running(..)) => tokio::time::sleep(RETRY_DELAY).await,
                Ok(State::Absent | State::Created | State::Exited(_)) => break,
                Err(error) => {
                    tracing::warn!(%instance, %error, "cannot watch an instance, retrying");
                    tokio::time::sleep(RETRY_DELAY * 10).await;
                }
            }
        }
        self.changed(instance);
        // The removal of the instance repeats this clean-up after a failure.
        let removed = self.blocking(move |shared| {
            if let Some(cgroup) = shared.cgroups.of_stored(&shared.dir(instance)) {
                cgroup.remove();
            }
            // An exited instance does not need its secrets.
            if matches!(observe(&shared.dir(instance)), Ok(State::Exited(_))) {
                shared.secret_files.forget(instance);
            }
            Ok(())
        });
        let _ = removed.await;
    }
}
