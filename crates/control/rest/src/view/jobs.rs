//! Schedules, runs and indexes in the form of the API.

use std::sync::Arc;

use ring_api::model;
use ring_state::{Deployment, IndexProgress, Instance, Run, State};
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
        None if deployment.stopped && deployment.spec.kind == Kind::Worker && !deployment.deleting => Some(Reason::Stopped),
        None => deployment.reason,
    }
}

pub(super) fn origin(run: &Run) -> model::RunOrigin {
    model::RunOrigin { schedule: run.schedule.to_string(), scheduled_at: run.scheduled_at, manual: run.manual }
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
        runs: state.runs_of(&job.spec.namespace, &job.spec.name).rev().filter_map(|job| run(state, job)).collect(),
    })
}

fn run(state: &State, job: &Deployment) -> Option<model::ScheduleRun> {
    let run = job.run.as_ref().filter(|_| !job.deleting)?;
    Some(model::ScheduleRun {
        id: job.id,
        name: job.spec.name.to_string(),
        scheduled_at: run.scheduled_at,
        manual: run.manual,
        status: job.status,
        reason: job.reason,
        exit_status: job.exit.as_ref().map(|e| exit(state, e)),
    })
}
