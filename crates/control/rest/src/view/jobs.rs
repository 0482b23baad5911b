//! Schedules, runs and indexes in the form of the API.

use std::sync::Arc;

use ring_api::model;
use ring_state::{Deployment, IndexProgress, Instance, Run, State, WholeRun};
use ring_types::{DeploymentStatus, IndexStatus, Kind, Reason};

use super::deployment::{exit, node_name};

/// Maximum number of indexes whose instances are part of a deployment.
pub(super) const MAX_EMBEDDED: usize = 100;

/// All instances of a deployment. For a large parallel job, one instance for each of the first active and failed indexes.
pub(super) fn embedded_instances<'s>(state: &'s State, job: &'s Deployment) -> Vec<&'s Arc<Instance>> {
    let Some(progress) = state.index_progress(job.id).filter(|progress| progress.statuses().len() > MAX_EMBEDDED) else {
        return state.instances_of(job.id).collect();
    };
    let indexes = progress.indexes(IndexStatus::Active).chain(progress.indexes(IndexStatus::Failed));
    indexes.take(MAX_EMBEDDED).filter_map(|index| state.deciding_instance(job, index)).collect()
}

/// The reason for the status. For a scheduled job and a stopped worker, it is known before the planner records it.
pub(super) fn reason(deployment: &Deployment) -> Option<Reason> {
    match deployment.schedule.filter(|_| deployment.status == DeploymentStatus::Pending) {
        Some(progress) if progress.suspended => Some(Reason::Suspended),
        Some(_) => Some(Reason::Scheduled),
        None if deployment.spec.chain.is_some() && deployment.status == DeploymentStatus::Pending => Some(Reason::Scheduled),
        None if deployment.stopped && deployment.spec.kind == Kind::Worker && !deployment.deleting => Some(Reason::Stopped),
        None => deployment.reason,
    }
}

pub(super) fn origin(run: &Run) -> model::RunOrigin {
    let step = run.step.as_ref().map(ToString::to_string);
    model::RunOrigin { schedule: run.schedule.to_string(), step, scheduled_at: run.scheduled_at, manual: run.manual }
}

pub(super) fn counts(progress: &IndexProgress) -> model::IndexCounts {
    model::IndexCounts {
        pending: progress.count(IndexStatus::Pending),
        active: progress.count(IndexStatus::Active),
        completed: progress.count(IndexStatus::Completed),
        failed: progress.count(IndexStatus::Failed),
    }
}

pub(crate) fn index(state: &State, job: &Deployment, index: u32, status: IndexStatus) -> model::JobIndex {
    let instance = state.deciding_instance(job, index);
    model::JobIndex {
        index,
        status,
        attempts: state.instances_of_slot(job.id, index).map(|i| i.attempt).max().unwrap_or(0),
        instance_id: instance.map(|i| i.id),
        node: instance.and_then(|i| node_name(state, i.node)),
        exit_status: instance.and_then(|i| i.exit.as_ref()).map(|e| exit(state, e)),
    }
}

/// `None` if the deployment has no schedule or is being deleted.
pub(crate) fn schedule(state: &State, job: &Deployment) -> Option<model::Schedule> {
    let (schedule, progress) = (job.spec.schedule.as_ref()?, job.schedule.filter(|_| !job.deleting)?);
    let calendar = schedule.calendar().ok().filter(|_| !progress.suspended);
    Some(model::Schedule {
        id: job.id,
        namespace: job.spec.namespace.to_string(),
        name: job.spec.name.to_string(),
        cron: schedule.cron.clone(),
        timezone: schedule.timezone.clone(),
        overlap: schedule.overlap,
        suspended: progress.suspended,
        next_run_at: calendar.and_then(|calendar| calendar.next_after(progress.handled_until)),
        runs: state.whole_runs(&job.spec.namespace, &job.spec.name).iter().rev().filter_map(|one| run(state, one)).collect(),
    })
}

fn run(state: &State, whole: &WholeRun<'_>) -> Option<model::ScheduleRun> {
    let (first, deciding) = (whole.first(), whole.deciding_job());
    let run = first.run.as_ref()?;
    let has_result = !whole.is_chain() || whole.finished_at().is_some();
    Some(model::ScheduleRun {
        id: first.id,
        name: first.spec.name.to_string(),
        scheduled_at: run.scheduled_at,
        manual: run.manual,
        status: whole.status(),
        reason: deciding.reason,
        exit_status: deciding.exit.as_ref().filter(|_| has_result).map(|e| exit(state, e)),
        steps: whole.jobs().iter().filter(|_| whole.is_chain()).map(|job| step(state, job)).collect(),
    })
}

fn step(state: &State, job: &Deployment) -> model::RunStep {
    let instances = || state.instances_of(job.id);
    model::RunStep {
        id: job.id,
        name: job.spec.name.to_string(),
        step: job.manifest_name().to_string(),
        status: job.status,
        reason: job.reason,
        exit_status: job.exit.as_ref().map(|e| exit(state, e)),
        started_at: instances().filter_map(|one| one.started_at.or_else(|| one.exit.as_ref()?.started_at)).min(),
        finished_at: instances().filter_map(|one| Some(one.exit.as_ref()?.finished_at)).max().filter(|_| job.is_finished_job()),
    }
}
