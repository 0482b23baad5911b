//! Runs the planner for changed deployments and proposes its plans.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use ring_planner::{IdSource, Plan, PlanTime, Waits};
use ring_state::{Command, Reply, State};
use ring_store::{ProposeError, Update};
use ring_types::{DeploymentId, InstanceId, Revision, Span, Timestamp};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use uuid::Uuid;

use crate::ControllerOptions;
use crate::clock::{ClockJump, ClockSample};
use crate::cluster::{Cluster, UpdateStream};
use crate::supervise::Controller;
use crate::work_queue::WorkQueue;

/// Largest change of the system clock that does not restart timers.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);
/// Timers use the system clock, but a sleep does not notice its changes.
const MAX_SLEEP: Duration = Duration::from_secs(5);
/// Delay for deployments after two plans in a row with skipped actions.
const SKIPPED_DELAY: Span = Span::seconds(1);

#[derive(Clone)]
pub(crate) struct PlannerController {
    options: ControllerOptions,
}

impl PlannerController {
    pub(crate) fn new(options: ControllerOptions) -> Self {
        Self { options }
    }
}

/// Creates ids that grow with time, so that new instances are neighbours in the order of ids.
pub(crate) struct FreshIds;

impl IdSource for FreshIds {
    fn instance(&mut self) -> InstanceId {
        InstanceId(Uuid::now_v7())
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for PlannerController {
    async fn run(self, cluster: C) {
        let (view, changes) = cluster.watch();
        let queue = WorkQueue::new(view);
        let leading_since = cluster.now();
        let driver = PlannerLoop {
            cluster,
            changes,
            queue,
            leading_since,
            waits: self.options.waits,
            clock_sample: ClockSample::new(leading_since),
            retry_after: self.options.retry_delay,
            last_skipped: BTreeSet::new(),
        };
        driver.run(self.options.sweep_interval).await;
    }
}

/// The store was shut down.
struct StoreClosed;

struct PlannerLoop<C: Cluster> {
    cluster: C,
    changes: C::Changes,
    queue: WorkQueue,
    leading_since: Timestamp,
    waits: Waits,
    clock_sample: ClockSample,
    retry_after: Duration,
    /// Deployments of the last plan, if the state machine skipped one of its actions.
    last_skipped: BTreeSet<DeploymentId>,
}

impl<C: Cluster> PlannerLoop<C> {
    async fn run(mut self, sweep_every: Duration) {
        let mut sweeps = interval_at(Instant::now() + sweep_every, sweep_every);
        sweeps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if self.plan_batch().await.is_err() {
                return;
            }
            if !self.queue.is_idle() {
                continue;
            }
            let wake = self.queue.next_timer().map(|at| at.since(self.cluster.now()).duration().min(MAX_SLEEP));
            tokio::select! {
                update = self.changes.next() => match update {
                    Some(update) => self.queue.apply_update(update),
                    None => return,
                },
                () = sleep_or_wait(wake) => {}
                _ = sweeps.tick() => self.sweep(),
            }
        }
    }

    /// Queues all deployments of a fresh state. This finds changes that no notification reported.
    fn sweep(&mut self) {
        let (state, changes) = self.cluster.watch();
        self.changes = changes;
        self.queue.apply_update(Update::Lagged { state });
    }

    /// Applies pending changes, plans one batch and waits until the plan is committed.
    async fn plan_batch(&mut self) -> Result<(), StoreClosed> {
        self.apply_pending().await?;
        let now = self.cluster.now();
        self.check_clock(now);
        let batch = self.queue.next_batch(now);
        if batch.is_empty() {
            return Ok(());
        }
        let when = PlanTime { now, leading_since: self.leading_since, waits: self.waits };
        let begun = Instant::now();
        let plan = plan_blocking(self.queue.view.clone(), batch.clone(), when).await;
        self.queue.record_plan(&plan);
        self.queue.pause_large(&batch, begun.elapsed(), self.cluster.now());
        if !plan.actions.is_empty() {
            self.commit(plan, batch).await?;
        }
        Ok(())
    }

    /// Restarts all timers after a change of the system clock. The times in the state come from the previous clock setting.
    fn check_clock(&mut self, now: Timestamp) {
        let sample = ClockSample::new(now);
        if let Some(ClockJump::ClockAdjusted(jump)) = self.clock_sample.detect_jump(sample, CLOCK_TOLERANCE) {
            tracing::warn!(millis = jump.0, "system clock changed; timers restarted");
            self.leading_since = now;
        }
        self.clock_sample = sample;
    }

    async fn commit(&mut self, plan: Plan, batch: BTreeSet<DeploymentId>) -> Result<(), StoreClosed> {
        let count = plan.actions.len();
        match self.cluster.propose(Command::Plan { actions: plan.actions }).await {
            Ok(committed) => {
                let skipped = if let Reply::Planned { skipped } = committed.reply { skipped } else { 0 };
                tracing::debug!(actions = count, skipped, revision = committed.revision.0, "committed a plan");
                self.requeue_skipped(batch, skipped);
                self.wait_applied(committed.revision).await
            }
            Err(ProposeError::Shutdown | ProposeError::Storage(_)) => Err(StoreClosed),
            Err(error @ (ProposeError::NoQuorum { .. } | ProposeError::Unknown { .. } | ProposeError::TooLarge { .. })) => {
                // The plan may be committed despite the error. A new one is safe, because `apply` skips outdated actions.
                tracing::warn!(%error, "could not commit a plan; planning again");
                self.queue.requeue(batch);
                sleep(self.retry_after).await;
                Ok(())
            }
        }
    }

    /// Plans a batch with skipped actions again: immediately after the first time, then after a delay.
    fn requeue_skipped(&mut self, batch: BTreeSet<DeploymentId>, skipped: u32) {
        if skipped == 0 {
            self.last_skipped.clear();
            return;
        }
        let (repeated, first): (BTreeSet<_>, BTreeSet<_>) = batch.iter().partition(|id| self.last_skipped.contains(id));
        self.queue.requeue_at(&repeated, self.cluster.now() + SKIPPED_DELAY);
        self.queue.requeue(first);
        self.last_skipped = batch;
    }

    /// Waits until the local view contains `revision`. An older view would lead to the same plan again.
    async fn wait_applied(&mut self, revision: Revision) -> Result<(), StoreClosed> {
        while self.queue.view.revision() < revision {
            let update = self.changes.next().await.ok_or(StoreClosed)?;
            self.queue.apply_update(update);
        }
        Ok(())
    }

    /// Applies the changes that have already arrived.
    async fn apply_pending(&mut self) -> Result<(), StoreClosed> {
        loop {
            tokio::select! {
                // The second branch is always ready, so with this order it ends the loop only when no change waits.
                biased;
                update = self.changes.next() => self.queue.apply_update(update.ok_or(StoreClosed)?),
                () = std::future::ready(()) => return Ok(()),
            }
        }
    }
}

/// Plans on a blocking thread, because a plan for many deployments takes long.
async fn plan_blocking(view: State, batch: BTreeSet<DeploymentId>, when: PlanTime) -> Plan {
    let planning = tokio::task::spawn_blocking(move || ring_planner::plan(&view, &batch, when, &mut FreshIds));
    match planning.await {
        Ok(plan) => plan,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down.
            Err(_) => Plan::default(),
        },
    }
}

/// Sleeps for the given time, or forever for None.
async fn sleep_or_wait(length: Option<Duration>) {
    match length {
        Some(length) => sleep(length).await,
        None => std::future::pending().await,
    }
}
