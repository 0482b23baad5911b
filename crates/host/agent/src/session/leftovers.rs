//! Delays claims until instances that the cluster does not count on have stopped.
//!
//! After a restore of the cluster or the replacement of a removed node, such an instance can still write to a volume. The planner
//! does not know it, and places the next instance of the slot at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{FoundInstance, Observed, Runtime};
use ring_types::{Goal, InstanceId, InstanceState, RuntimeKind};
use tokio::task::JoinSet;

use crate::instance::instances::AssignmentUpdate;

/// Delay between two lists of the instances of a runtime.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The checks of one session. The tasks of the instances stop the leftovers; this only waits for them.
pub(super) struct Leftovers {
    is_possible: bool,
    /// The instances that may run. None before the first complete assignments.
    expected: Option<Arc<BTreeSet<InstanceId>>>,
    /// The runtimes whose check has started, and whether it has ended.
    is_clear: BTreeMap<RuntimeKind, bool>,
    checks: JoinSet<RuntimeKind>,
}

impl Leftovers {
    pub(super) fn new(welcome: &ring_proto::agent::v1::Welcome) -> Self {
        Self { is_possible: welcome.may_have_leftovers, expected: None, is_clear: BTreeMap::new(), checks: JoinSet::new() }
    }

    pub(super) fn assigned(&mut self, update: &AssignmentUpdate) {
        if self.is_possible && update.complete && self.expected.is_none() {
            let ended = update.assignments.iter().filter(|one| one.state >= InstanceState::Exited && one.goal != Goal::Run);
            let ended: BTreeSet<_> = ended.map(|one| one.instance).collect();
            self.expected = Some(Arc::new(&update.listed - &ended));
        }
    }

    /// Whether an instance of this runtime may be claimed. The first call for a runtime starts its check, so that a broken
    /// runtime delays no other one.
    pub(super) fn allows(&mut self, runtime: impl FnOnce() -> Option<Arc<dyn Runtime>>) -> bool {
        if !self.is_possible {
            return true;
        }
        let Some(expected) = &self.expected else { return false };
        let Some(runtime) = runtime() else { return true };
        *self.is_clear.entry(runtime.kind()).or_insert_with(|| {
            self.checks.spawn(wait_until_clear(runtime, Arc::clone(expected)));
            false
        })
    }

    /// Waits until the check of another runtime has ended.
    pub(super) async fn cleared(&mut self) {
        match self.checks.join_next().await {
            Some(Ok(kind)) => drop(self.is_clear.insert(kind, true)),
            Some(Err(_)) => self.is_clear.retain(|_, is_clear| *is_clear),
            None => std::future::pending().await,
        }
    }
}

async fn wait_until_clear(runtime: Arc<dyn Runtime>, expected: Arc<BTreeSet<InstanceId>>) -> RuntimeKind {
    let is_leftover = |one: &FoundInstance| matches!(one.observed, Observed::Running { .. }) && !expected.contains(&one.instance);
    while !runtime.list().await.is_ok_and(|found| !found.iter().any(is_leftover)) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    runtime.kind()
}
