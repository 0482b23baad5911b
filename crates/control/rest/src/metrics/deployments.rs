//! Metrics of workers, schedules and unfinished jobs.

use std::collections::BTreeMap;

use ring_state::{Deployment, State};
use ring_types::{DeploymentStatus, InstanceState, Kind, Name, RuntimeKind, Timestamp};

use super::cluster::sums;
use super::readings::{InstanceReading, Readings};
use super::table::{Metric, Table};
use super::totals::Totals;
use super::{Access, pending};

/// The labels of a deployment. All versions of a name, and all runs of a schedule, have the same ones.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey {
    namespace: Name,
    name: Name,
    runtime: RuntimeKind,
}

impl SeriesKey {
    pub(super) fn of(deployment: &Deployment) -> Self {
        let spec = &deployment.spec;
        Self { namespace: spec.namespace.clone(), name: deployment.manifest_name().clone(), runtime: spec.runtime }
    }

    pub(super) fn exists(&self, state: &State) -> bool {
        state.deployments_named(&self.namespace, &self.name).next().is_some()
    }

    fn labels(&self) -> [&str; 3] {
        [self.name.as_str(), self.namespace.as_str(), self.runtime.as_str()]
    }
}

pub(super) fn write(table: &mut Table, state: &State, access: &Access, totals: &Totals, readings: &Readings, now: Timestamp) {
    let mut groups: BTreeMap<SeriesKey, Vec<&Deployment>> = BTreeMap::new();
    for deployment in state.deployments().filter(|d| !d.is_finished_job() && access.covers(&d.spec.namespace)) {
        groups.entry(SeriesKey::of(deployment)).or_default().push(deployment);
    }
    for (key, group) in &groups {
        let labels = key.labels();
        let running: Vec<_> =
            group.iter().flat_map(|d| state.live_instances_of(d.id)).filter(|i| i.state == InstanceState::Running).collect();
        table.integer(Metric::DeploymentInstances, &labels, running.len() as u64);
        let measured: Vec<_> = running.iter().filter_map(|instance| readings.instance(instance)).collect();
        write_usage(table, &labels, &measured);
        if let Some([received, sent]) = readings.traffic(key) {
            table.integer(Metric::DeploymentNetworkRx, &labels, received);
            table.integer(Metric::DeploymentNetworkTx, &labels, sent);
        }
        let crashes = totals.crashes_of(key);
        table.integer(Metric::DeploymentRestarts, &labels, crashes.restarts);
        table.integer(Metric::DeploymentOomKills, &labels, crashes.oom_kills);
        for (reason, count) in sums(&[], group.iter().copied().filter_map(pending::of)) {
            table.integer(Metric::DeploymentPendingInstances, &[labels[0], labels[1], labels[2], reason], count);
        }
        let Some(current) = state.deployment_named(&key.namespace, &key.name).filter(|d| d.spec.runtime == key.runtime) else {
            continue;
        };
        if current.spec.kind == Kind::Worker {
            let ready: u32 = state.deployments_named(&key.namespace, &key.name).map(|d| state.serving_count(d)).sum();
            table.integer(Metric::DeploymentReadyReplicas, &labels, ready);
            // Alerts compare both numbers, and a stopped worker is no failure.
            let desired = if current.stopped { 0 } else { current.desired_replicas() };
            table.integer(Metric::DeploymentDesiredReplicas, &labels, desired);
        } else if current.schedule.is_some() {
            write_schedule(table, &labels, state, current, now);
        }
    }
}

/// A missing measurement gives no sample, because 0 would look like an idle deployment.
fn write_usage(table: &mut Table, labels: &[&str], measured: &[&InstanceReading]) {
    if measured.is_empty() {
        return;
    }
    table.float(Metric::DeploymentMemoryUsage, labels, measured.iter().map(|one| one.stats.memory_bytes as f64).sum());
    if let Some(limit) = measured.iter().map(|one| one.stats.memory_limit_bytes.map(|bytes| bytes as f64)).sum::<Option<f64>>() {
        table.float(Metric::DeploymentMemoryLimit, labels, limit);
    }
    if let Some(millis) = measured.iter().filter_map(|one| one.cpu_millis).reduce(u64::saturating_add) {
        table.float(Metric::DeploymentCpuUsagePercent, labels, millis as f64 / 10.0);
    }
}

fn write_schedule(table: &mut Table, labels: &[&str], state: &State, job: &Deployment, now: Timestamp) {
    let runs = state.whole_runs(&job.spec.namespace, &job.spec.name);
    let has_started = |run: &Deployment| state.instances_of(run.id).any(|i| i.running_since.or(i.started_at).is_some());
    let waiting = runs.iter().map(ring_state::WholeRun::first).filter(|run| !run.is_finished_job() && !has_started(run));
    let times = waiting.filter_map(|job| job.run.as_ref()).filter(|run| !run.manual).map(|run| run.scheduled_at);
    let lateness = times.chain(next_time(job)).min().map_or(0, |due| now.since(due).0);
    table.thousandths(Metric::ScheduleLateness, labels, lateness);
    let last = runs.iter().rfind(|run| run.finished_at().is_some() && !run.jobs().iter().any(|job| job.is_replaced_run()));
    table.integer(Metric::ScheduleLastRunFailed, labels, last.is_some_and(|run| run.status() != DeploymentStatus::Completed));
}

/// The first scheduled time that the leader has not handled.
fn next_time(job: &Deployment) -> Option<Timestamp> {
    let progress = job.schedule.filter(|progress| !progress.suspended)?;
    job.spec.schedule.as_ref()?.calendar().ok()?.next_after(progress.handled_until)
}
