//! Freezes instances for backups, and makes sure that each one is thawed, also after a crash of the agent.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_runtime::{Runtime, now};
use ring_support::jitter;
use ring_support::lock;
use ring_types::{InstanceId, RuntimeKind, Span, Timestamp};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::config::AgentTiming;
use crate::data::file::SavedValue;
use crate::short_id::short_id;

/// After a thaw, a program first handles the requests that have waited. Failed probes do not count for this time.
const RECOVERY: Span = Span::seconds(2);
/// Longest delay of the agent's shutdown. Its next run thaws the remaining instances.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A working agent thaws before its guard does.
const GUARD_DELAY: Duration = Duration::from_secs(1);

/// The freezes of one instance.
#[derive(Default)]
pub(crate) struct FreezeState {
    /// The number of backups that need the freeze. The lock keeps the calls of the runtime in order.
    holders: tokio::sync::Mutex<u32>,
    facts: Mutex<Facts>,
}

#[derive(Default)]
struct Facts {
    is_frozen: bool,
    is_stopping: bool,
    thawed_at: Option<Timestamp>,
}

impl FreezeState {
    pub(crate) fn is_frozen(&self) -> bool {
        lock(&self.facts).is_frozen
    }

    pub(crate) fn was_ever_frozen(&self) -> bool {
        self.is_frozen() || lock(&self.facts).thawed_at.is_some()
    }

    /// Whether a freeze can explain the failure of a probe that began at this time.
    pub(crate) fn may_have_delayed(&self, probe: Timestamp) -> bool {
        self.is_frozen() || lock(&self.facts).thawed_at.is_some_and(|at| probe < at + RECOVERY)
    }

    /// A stop thaws the instance, so no backup can rely on a freeze from now on.
    pub(crate) fn begin_stop(&self) {
        lock(&self.facts).is_stopping = true;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        lock(&self.facts).is_stopping
    }
}

pub(crate) struct Freezer {
    /// The instances that may be frozen.
    recorded: SavedValue<BTreeMap<InstanceId, RuntimeKind>>,
    tasks: TaskTracker,
    timing: AgentTiming,
    guard_command: Vec<OsString>,
    stop: CancellationToken,
}

impl Freezer {
    pub(crate) fn open(data_dir: &Path, timing: AgentTiming, guard_command: Vec<OsString>, stop: CancellationToken) -> Arc<Self> {
        let recorded = SavedValue::open(data_dir.join("frozen.json"));
        Arc::new(Self { recorded, tasks: TaskTracker::new(), timing, guard_command, stop })
    }

    /// Thaws the instances that an earlier run left frozen. `find` returns None for a runtime that this run lacks.
    pub(crate) fn thaw_recorded(
        self: &Arc<Self>,
        find: impl Fn(InstanceId, RuntimeKind) -> Option<(Arc<dyn Runtime>, Arc<FreezeState>)>,
    ) {
        let recorded = self.recorded.lock().clone();
        for (instance, kind) in recorded {
            let Some((runtime, state)) = find(instance, kind) else { continue };
            lock(&state.facts).is_frozen = true;
            let freezer = Arc::clone(self);
            self.spawn(async move { freezer.thaw(&*runtime, instance, &state).await });
        }
    }

    /// Freezes an instance until the result or this future is dropped.
    pub(crate) async fn freeze(
        self: &Arc<Self>,
        runtime: Arc<dyn Runtime>,
        instance: InstanceId,
        state: Arc<FreezeState>,
        limit: Duration,
    ) -> Result<DropGuard, String> {
        let unguarded = |error| format!("cannot prepare the thaw of instance {}: {error}: try again", short_id(instance));
        let thaw_guard = self.start_guard(&*runtime, instance, limit).await.map_err(unguarded)?;
        let (freezer, released, (done, result)) = (Arc::clone(self), CancellationToken::new(), oneshot::channel());
        let guard = released.clone().drop_guard();
        // The task completes its call, because the thaw could overtake a cancelled one.
        self.spawn(async move {
            let _ = done.send(freezer.hold(&*runtime, instance, &state).await);
            released.cancelled().await;
            *state.holders.lock().await -= 1;
            freezer.thaw(&*runtime, instance, &state).await;
            if let Some(mut process) = thaw_guard {
                // Its input has to stay open until the signal, because another backup can still hold the instance.
                let _input = process.stdin.take();
                let _ = process.kill().await;
            }
        });
        result.await.map_err(|_| "the agent is stopping: try again")?.map(|()| guard)
    }

    /// The process thaws the instance when its input closes, or shortly after `limit`.
    async fn start_guard(&self, runtime: &dyn Runtime, instance: InstanceId, limit: Duration) -> io::Result<Option<Child>> {
        let Some((program, arguments)) = self.guard_command.split_first() else { return Ok(None) };
        let Some(plan) = runtime.thaw_plan(instance).await.map_err(io::Error::other)? else { return Ok(None) };
        let mut command = Command::new(program);
        command.args(arguments).args([(limit + GUARD_DELAY).as_millis().to_string(), serde_json::to_string(&plan)?]);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0).spawn().map(Some)
    }

    pub(crate) async fn wait_for_thaws(&self) {
        self.tasks.close();
        if timeout(SHUTDOWN_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::error!("instances stay frozen until the agent starts again");
        }
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.stop.clone().run_until_cancelled_owned(work));
    }

    /// Adds a holder, also after an error.
    async fn hold(&self, runtime: &dyn Runtime, instance: InstanceId, state: &FreezeState) -> Result<(), String> {
        let mut holders = state.holders.lock().await;
        *holders += 1;
        self.recorded.lock().insert(instance, runtime.kind());
        if !self.recorded.save().await {
            return Err("cannot record the pause in the data directory of the agent: check its disk".into());
        }
        lock(&state.facts).is_frozen = true;
        let frozen = runtime.freeze(instance).await;
        frozen.map_err(|error| format!("cannot freeze instance {}: {error}: try again, or use mode: dump", short_id(instance)))
    }

    /// Retries until the instance runs, or another backup holds it.
    async fn thaw(&self, runtime: &dyn Runtime, instance: InstanceId, state: &FreezeState) {
        for failures in 1..=u32::MAX {
            let holders = state.holders.lock().await;
            if *holders > 0 {
                return;
            }
            let Err(error) = runtime.thaw(instance).await else {
                lock(&state.facts).thawed_at = Some(now());
                lock(&state.facts).is_frozen = false;
                self.recorded.lock().remove(&instance);
                // An outdated record only causes another thaw.
                self.recorded.save().await;
                return;
            };
            drop(holders);
            if failures.is_power_of_two() {
                tracing::error!(instance = short_id(instance), %error, "cannot thaw the instance, retrying");
            }
            sleep(jitter(self.timing.retry_delay.after(failures))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_runtime::{FakeCall, FakeRuntime};

    use super::*;

    #[tokio::test]
    async fn an_instance_stays_frozen_while_another_backup_holds_it() {
        let (dir, runtime) = (tempfile::tempdir().unwrap(), FakeRuntime::new(RuntimeKind::Docker));
        let freezer = Freezer::open(dir.path(), AgentTiming::default(), Vec::new(), CancellationToken::new());
        let instance = InstanceId(uuid::Uuid::nil());
        for others in [1, 0] {
            let state = Arc::new(FreezeState { holders: others.into(), ..FreezeState::default() });
            drop(freezer.freeze(Arc::new(runtime.clone()), instance, state, Duration::ZERO).await);
            freezer.tasks.close();
            freezer.tasks.wait().await;
            assert_eq!(runtime.calls().contains(&FakeCall::Thaw(instance)), others == 0);
            assert_eq!(freezer.recorded.lock().is_empty(), others == 0);
        }
    }
}
