//! The queue of deployments that the planner has to check.

use std::collections::BTreeSet;
use std::time::Duration;

use ring_planner::{Plan, affected};
use ring_state::{RowKey, State};
use ring_store::Update;
use ring_types::{DeploymentId, Span, Timestamp};

use crate::timers::Timers;

/// Highest number of deployments in one batch. Changed deployments come before the rest of a sweep.
const BATCH_SIZE: usize = 512;
/// A plan reads all instances of a deployment, even if only one has changed. So the changes of deployments with this many
/// replicas accumulate during a pause. Smaller deployments never wait.
const LARGE_REPLICAS: u32 = 100;
/// The pause is this many times as long as the last plan for large deployments, which limits their share of the processor.
const PAUSE_FACTOR: u32 = 20;
/// Only plans that read tens of thousands of instances reach this limit.
const MAX_PAUSE: Duration = Duration::from_secs(4);

/// The work queue of the planner. It is a cache, and a sweep builds it again.
pub(crate) struct WorkQueue {
    pub(crate) view: State,
    /// Deployments that changed or have to be checked now.
    dirty: BTreeSet<DeploymentId>,
    /// Deployments of a sweep that are not checked yet. Changed deployments come first.
    sweep: BTreeSet<DeploymentId>,
    /// End of the pause for large deployments.
    paused_until: Timestamp,
    timers: Timers,
}

impl WorkQueue {
    /// Creates a queue that contains all deployments.
    pub(crate) fn new(view: State) -> Self {
        let mut queue =
            Self { view, dirty: BTreeSet::new(), sweep: BTreeSet::new(), paused_until: Timestamp(0), timers: Timers::default() };
        queue.sweep();
        queue
    }

    /// Queues all deployments.
    fn sweep(&mut self) {
        self.sweep = self.view.deployments().map(|deployment| deployment.id).collect();
    }

    /// Replaces the state and queues all deployments that the change affects.
    pub(crate) fn apply_update(&mut self, update: Update) {
        match update {
            Update::Change(change) => {
                let found = affected(&self.view, &change.keys, &change.state);
                self.view = change.state;
                let has_node = change.keys.iter().any(|key| matches!(key, RowKey::Node(_)));
                for id in found {
                    // During a pause, other deployments would take the capacity of a new node.
                    let is_urgent = has_node && self.view.deployment(id).is_some_and(|d| d.spec.every_node);
                    if self.is_large(id) && !is_urgent {
                        self.timers.set_earlier(id, self.paused_until);
                    } else {
                        self.dirty.insert(id);
                    }
                }
            }
            Update::Lagged { state } => *self = Self { timers: std::mem::take(&mut self.timers), ..Self::new(state) },
        }
    }

    fn is_large(&self, id: DeploymentId) -> bool {
        let Some(deployment) = self.view.deployment(id) else { return false };
        // Only the deletion of a parallel job reads all its indexes.
        let indexes = deployment.spec.parallel.filter(|_| deployment.deleting).map(|parallel| parallel.completions);
        indexes.unwrap_or_else(|| deployment.desired_replicas()) >= LARGE_REPLICAS
    }

    /// Starts a pause if a planned batch contained a large deployment. Incomplete plans and timers continue during the pause.
    pub(crate) fn pause_large(&mut self, batch: &BTreeSet<DeploymentId>, plan_time: Duration, now: Timestamp) {
        if batch.iter().any(|id| self.is_large(*id)) {
            self.paused_until = now + Span::from((plan_time * PAUSE_FACTOR).min(MAX_PAUSE));
        }
    }

    /// Queues deployments again.
    pub(crate) fn requeue(&mut self, ids: impl IntoIterator<Item = DeploymentId>) {
        self.dirty.extend(ids);
    }

    /// Queues deployments again at a later time.
    pub(crate) fn requeue_at(&mut self, ids: &BTreeSet<DeploymentId>, at: Timestamp) {
        for id in ids {
            self.timers.set_earlier(*id, at);
        }
    }

    /// Removes and returns the next batch. It is empty without work.
    pub(crate) fn next_batch(&mut self, now: Timestamp) -> BTreeSet<DeploymentId> {
        self.dirty.extend(self.timers.due(now));
        // A sweep only finds missed changes, so it never delays a known one.
        let source = if self.dirty.is_empty() { &mut self.sweep } else { &mut self.dirty };
        let first = self.view.every_node_workers().map(|worker| worker.id).filter(|id| source.contains(id));
        let batch: BTreeSet<_> = first.chain(source.iter().copied()).take(BATCH_SIZE).collect();
        for id in &batch {
            source.remove(id);
            self.timers.remove(*id);
        }
        batch
    }

    /// Queues the deployments that a plan left over, and sets the timers of the plan.
    pub(crate) fn record_plan(&mut self, plan: &Plan) {
        self.dirty.extend(&plan.remaining);
        for (id, at) in &plan.wakes {
            self.timers.set(*id, *at);
        }
    }

    /// Returns true if no deployment is queued. Timers do not count.
    pub(crate) fn is_idle(&self) -> bool {
        self.dirty.is_empty() && self.sweep.is_empty()
    }

    /// The time of the next timer.
    pub(crate) fn next_timer(&self) -> Option<Timestamp> {
        self.timers.first()
    }
}

#[cfg(test)]
mod tests {

    use ring_store::Change;

    use super::*;
    use crate::tests::fake::{FakeCluster, worker};

    #[test]
    fn a_pause_delays_only_changes_of_large_deployments() {
        let (fake, now) = (FakeCluster::with_nodes(1), Timestamp(1_000));
        let ids = [("small", 3), ("large", LARGE_REPLICAS), ("incomplete", LARGE_REPLICAS)]
            .map(|(name, replicas)| fake.create(worker(name, replicas)));
        let [small, large, incomplete] = ids;
        let mut queue = WorkQueue::new(fake.state());
        let batch = queue.next_batch(now);
        queue.record_plan(&Plan { remaining: BTreeSet::from([incomplete]), ..Plan::default() });
        queue.pause_large(&batch, Duration::from_hours(1), now);

        let state = fake.state();
        queue.apply_update(Update::Change(Change {
            revision: state.revision(),
            keys: ids.map(RowKey::Deployment).into(),
            state,
        }));
        assert_eq!(queue.next_batch(now), BTreeSet::from([small, incomplete]));
        let end = now + Span::from(MAX_PAUSE);
        assert_eq!((queue.is_idle(), queue.next_timer()), (true, Some(end)));
        assert_eq!(queue.next_batch(end), BTreeSet::from([large]));
    }
}
