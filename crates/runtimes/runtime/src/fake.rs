//! An in-memory runtime with scripted behaviour, for tests.
//!
//! [`FakeRuntime`] is a handle whose state outlives the agent under test. A test simulates an agent restart with a new agent on a
//! clone of the handle. The runtime records every call and counts executions. Like real drivers, it never starts an instance
//! twice.

mod driver;
mod exec;
mod script;
mod world;

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use ring_types::{ExitOutcome, InstanceId, RuntimeKind, Timestamp};
use tokio::sync::{broadcast, watch};

use crate::{Hint, LogLine, LogSource, Observed, Workload};

pub use script::{FakeCall, FakeExec, FakeScript, FakeStart};
use world::World;

/// Number of hints that are kept for a slow receiver. A receiver that misses some gets [`Hint::Everything`].
const HINT_QUEUE: usize = 256;

/// The scripted runtime. Clones share their state.
#[derive(Clone)]
pub struct FakeRuntime {
    kind: RuntimeKind,
    world: Arc<Mutex<World>>,
    changed: Arc<watch::Sender<u64>>,
    hints: broadcast::Sender<Hint>,
}

impl fmt::Debug for FakeRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FakeRuntime").field("kind", &self.kind).finish_non_exhaustive()
    }
}

impl FakeRuntime {
    /// Creates a healthy runtime of this kind without instances.
    pub fn new(kind: RuntimeKind) -> Self {
        Self { kind, world: Arc::default(), changed: Arc::new(watch::Sender::new(0)), hints: broadcast::Sender::new(HINT_QUEUE) }
    }

    /// Sets the behaviour of one instance for later calls.
    pub fn script(&self, instance: InstanceId, script: FakeScript) {
        self.world().scripts.insert(instance, script);
        self.wake(None);
    }

    /// Sets the behaviour of instances without their own script.
    pub fn script_default(&self, script: FakeScript) {
        self.world().default_script = script;
        self.wake(None);
    }

    /// Makes the runtime unavailable with this problem, or available again. While it is unavailable, every operation fails with
    /// [`crate::RuntimeErrorKind::Unavailable`]. Instances keep running.
    pub fn set_problem(&self, problem: Option<&str>) {
        self.world().problem = problem.map(str::to_owned);
        self.wake(Some(Hint::Everything));
    }

    /// Makes probes, inspections, lists and stops wait like those of a frozen engine, or continues them.
    pub fn set_hanging(&self, hangs: bool) {
        self.world().hangs = hangs;
        self.wake(None);
    }

    /// Sets whether the host has the engine. An absent engine is unavailable too.
    pub fn set_present(&self, present: bool) {
        self.world().absent = !present;
        self.set_problem((!present).then_some("the engine has no socket"));
    }

    /// The storage names of all anonymous volumes.
    pub fn storage(&self) -> BTreeSet<String> {
        self.world().storage.clone()
    }

    /// Deletes all named and anonymous volumes without the driver.
    pub fn prune_volumes(&self) {
        let mut world = self.world();
        world.storage.clear();
        world.named_volumes.clear();
    }

    /// Sets the directory for the folders of volumes: see [`crate::StoredVolume::dir`].
    pub fn set_volumes_dir(&self, dir: PathBuf) {
        self.world().volumes_dir = Some(dir);
    }

    pub fn is_frozen(&self, instance: InstanceId) -> bool {
        self.world().frozen.contains(&instance)
    }

    /// Sets a fixed time. The default is the system clock.
    pub fn set_clock(&self, now: Timestamp) {
        self.world().clock = Some(now);
    }

    /// Continues an operation that [`FakeScript::hold_prepare`] or [`FakeScript::hold_start`] holds, now or later.
    pub fn release(&self, instance: InstanceId) {
        self.world().released.insert(instance);
        self.wake(None);
    }

    /// Ends a running instance with this outcome. Returns false when it was not running.
    pub fn finish(&self, instance: InstanceId, outcome: ExitOutcome) -> bool {
        let ended = self.world().end(instance, outcome);
        self.wake(Some(Hint::Instance(instance)));
        ended
    }

    /// Removes an instance without the driver, like `docker rm -f`.
    pub fn vanish(&self, instance: InstanceId) {
        self.world().instances.remove(&instance);
        self.wake(Some(Hint::Instance(instance)));
    }

    /// Adds a line to the output of an instance.
    pub fn print(&self, instance: InstanceId, source: LogSource, line: &str) {
        let mut world = self.world();
        let at = world.now();
        if let Some(found) = world.instances.get_mut(&instance) {
            found.lines.push(LogLine::whole(at, source, Bytes::copy_from_slice(line.as_bytes())));
        }
        drop(world);
        self.wake(None);
    }

    /// All calls so far, oldest first.
    pub fn calls(&self) -> Vec<FakeCall> {
        self.world().calls.clone()
    }

    /// Forgets all calls and the removed instances, so that they do not count in a measurement of memory.
    pub fn forget_history(&self) {
        let World { calls, starts, workloads, instances, .. } = &mut *self.world();
        calls.clear();
        starts.retain(|instance, _| instances.contains_key(instance));
        workloads.retain(|instance, _| instances.contains_key(instance));
    }

    /// The workload of an instance, including its secrets. None when it was never prepared.
    pub fn workload(&self, instance: InstanceId) -> Option<Workload> {
        self.world().workloads.get(&instance).cloned()
    }

    /// Number of executions of an instance. More than one is an error of the agent.
    pub fn starts(&self, instance: InstanceId) -> u32 {
        self.world().starts.get(&instance).copied().unwrap_or(0)
    }

    /// The state of an instance. This is not recorded as a call.
    pub fn observed(&self, instance: InstanceId) -> Observed {
        self.world().observed(instance)
    }

    /// Waits for a call that satisfies `predicate`. Earlier calls count too.
    pub async fn called(&self, predicate: impl Fn(&FakeCall) -> bool + Send + Sync) {
        self.wait(|world| world.calls.iter().any(&predicate)).await;
    }

    /// Waits until an instance was started.
    pub async fn started(&self, instance: InstanceId) {
        self.wait(|world| world.starts.contains_key(&instance)).await;
    }

    fn world(&self) -> MutexGuard<'_, World> {
        ring_support::lock(&self.world)
    }

    /// Wakes all waiting operations and sends the hint.
    fn wake(&self, hint: Option<Hint>) {
        self.changed.send_modify(|version| *version += 1);
        if let Some(hint) = hint {
            // Without a receiver the hint is not needed, because new receivers start with `Everything`.
            let _ = self.hints.send(hint);
        }
    }

    async fn wait(&self, mut ready: impl FnMut(&World) -> bool + Send) {
        let mut changes = self.changed.subscribe();
        while !ready(&self.world()) {
            // This handle owns the sender, so the wait cannot fail.
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}
