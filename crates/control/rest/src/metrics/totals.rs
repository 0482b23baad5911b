//! Counts restarts, OOM kills and latencies. The state forgets them, so a task watches its changes while scrapes arrive.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use ring_state::{Deployment, EventKind, Instance, RowKey, State};
use ring_store::{Update, Watch};
use ring_types::metrics::SampleValue;
use ring_types::{DeploymentId, ExitOutcome, InstanceId, Span};

use super::deployments::SeriesKey;
use super::lock;
use super::table::{Metric, Table};
use crate::App;

/// The task ends after this time without a scrape.
const IDLE_TIME: Duration = Duration::from_hours(1);
const BOUNDS: [f64; 13] = [0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0];

#[derive(Default)]
pub(super) struct Counter {
    /// None while no task runs.
    last_scrape: Mutex<Option<Instant>>,
    totals: Mutex<Totals>,
}

impl Counter {
    /// Records a scrape, and starts the task if necessary.
    pub(super) fn keep_running(self: &Arc<Self>, app: &App) {
        if lock(&self.last_scrape).replace(Instant::now()).is_none() {
            tokio::spawn(app.stop.clone().run_until_cancelled_owned(Arc::clone(self).run(app.store.watch())));
        }
    }

    pub(super) fn totals(&self) -> MutexGuard<'_, Totals> {
        lock(&self.totals)
    }

    async fn run(self: Arc<Self>, mut watch: Watch) {
        self.totals().forget_deleted(&watch.state);
        while let Some(update) = watch.changes.next().await {
            if lock(&self.last_scrape).take_if(|at| at.elapsed() > IDLE_TIME).is_some() {
                return;
            }
            self.totals().count(&watch.state, &update);
            watch.state.clone_from(update.state());
        }
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct Crashes {
    pub(super) restarts: u64,
    pub(super) oom_kills: u64,
}

#[derive(Clone, Default)]
pub(super) struct Totals {
    cluster: Crashes,
    deployments: BTreeMap<SeriesKey, Crashes>,
    placement: Histogram,
    start: Histogram,
}

impl Totals {
    pub(super) fn crashes_of(&self, key: &SeriesKey) -> Crashes {
        self.deployments.get(key).copied().unwrap_or_default()
    }

    /// Writes the totals of the cluster.
    pub(super) fn write(&self, table: &mut Table) {
        table.integer(Metric::Restarts, &[], self.cluster.restarts);
        table.integer(Metric::OomKills, &[], self.cluster.oom_kills);
        table.sample(Metric::SchedulingLatency, &[], self.placement.value());
        table.sample(Metric::InstanceStart, &[], self.start.value());
    }

    pub(super) fn count(&mut self, before: &State, update: &Update) {
        match update {
            // A new control node receives the past of the cluster in its first update.
            _ if before.meta().is_none() => {}
            Update::Change(change) => {
                for key in &*change.keys {
                    match key {
                        RowKey::Deployment(id) => self.count_deployment(before, &change.state, *id),
                        RowKey::Instance(id) => self.count_instance(before, &change.state, *id),
                        _ => {}
                    }
                }
            }
            Update::Lagged { state } => {
                state.changed_deployments(before).for_each(|deployment| self.count_deployment(before, state, deployment.id));
                state.changed_instances(before).for_each(|instance| self.count_instance(before, state, instance.id));
                self.forget_deleted(state);
            }
        }
    }

    fn forget_deleted(&mut self, state: &State) {
        self.deployments.retain(|key, _| key.exists(state));
    }

    fn count_deployment(&mut self, before: &State, after: &State, id: DeploymentId) {
        let old = before.deployment(id);
        if let Some(new) = after.deployment(id) {
            let restarts = u64::from(new.restart_count.saturating_sub(old.map_or(0, |old| old.restart_count)));
            if restarts > 0 {
                self.cluster.restarts += restarts;
                self.deployments.entry(SeriesKey::of(new)).or_default().restarts += restarts;
            }
        } else if let Some(key) = old.map(|old| SeriesKey::of(old)).filter(|key| !key.exists(after)) {
            self.deployments.remove(&key);
        }
    }

    fn count_instance(&mut self, before: &State, after: &State, id: InstanceId) {
        let (old, Some(new)) = (before.instance(id), after.instance(id)) else { return };
        let Some(deployment) = after.deployment(new.deployment) else { return };
        if old.is_none() && is_first_placement(after, deployment, new) {
            self.placement.observe(new.created_at.since(deployment.created_at));
        }
        // A short job can end without a report that it runs. Only the clock of its node then has the start.
        let start = |instance: &Arc<Instance>| instance.running_since.or(instance.started_at);
        if let (None, Some(at)) = (old.and_then(start), start(new)) {
            self.start.observe(at.since(new.created_at));
        }
        if is_oom_killed(new) && !old.is_some_and(|old| is_oom_killed(old)) {
            self.cluster.oom_kills += 1;
            self.deployments.entry(SeriesKey::of(deployment)).or_default().oom_kills += 1;
        }
    }
}

fn is_oom_killed(instance: &Instance) -> bool {
    instance.exit.as_ref().is_some_and(|exit| matches!(exit.outcome, ExitOutcome::Signal { oom_killed: true, .. }))
}

/// The instance was due since the creation of its deployment. Intended waits, and a later scale from zero, do not count.
fn is_first_placement(state: &State, deployment: &Deployment, instance: &Instance) -> bool {
    let waits = !deployment.spec.depends_on.is_empty() || deployment.spec.concurrency.is_some() || deployment.replaces.is_some();
    !waits
        && (instance.slot, instance.attempt) == (0, 1)
        && !state.events(deployment.id).any(|event| event.kind == EventKind::Scaled)
}

#[derive(Clone, Default)]
struct Histogram {
    counts: [u64; BOUNDS.len() + 1],
    sum: f64,
}

impl Histogram {
    fn observe(&mut self, time: Span) {
        let seconds = time.0 as f64 / 1000.0;
        self.counts[BOUNDS.partition_point(|bound| *bound < seconds)] += 1;
        self.sum += seconds;
    }

    fn value(&self) -> SampleValue {
        SampleValue::Histogram { bounds: &BOUNDS, counts: self.counts.to_vec(), sum: self.sum }
    }
}
