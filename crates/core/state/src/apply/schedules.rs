//! Commands and actions that start, skip and delete the runs of scheduled jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{DeploymentId, Specification, Timestamp};

use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, RefusalReason, Reply, RunSchedule, ScheduleProgress,
    Table,
};

impl Tx<'_> {
    /// The progress of a new version. With unchanged times it continues, so that an update loses no run that is due.
    pub(super) fn initial_progress(&self, spec: &Specification, before: Option<&Deployment>) -> Option<ScheduleProgress> {
        let schedule = spec.schedule.as_ref()?;
        let progress = before.and_then(|before| before.schedule);
        let previous = before.and_then(|before| before.spec.schedule.as_ref());
        let same_times = previous.is_some_and(|old| (&old.cron, &old.timezone) == (&schedule.cron, &schedule.timezone));
        let fresh = ScheduleProgress { handled_until: self.at, suspended: progress.is_some_and(|old| old.suspended) };
        Some(progress.filter(|_| same_times).unwrap_or(fresh))
    }

    /// Handles a scheduled time. The time and its run are recorded in one log entry, so no election can repeat or lose the run.
    pub(super) fn advance_schedule(
        &mut self,
        id: DeploymentId,
        time: Timestamp,
        run: Option<DeploymentId>,
        missed: &str,
    ) -> bool {
        let Ok((job, progress)) = self.find_schedule(id) else { return false };
        if progress.suspended || time <= progress.handled_until || time > self.at {
            return false;
        }
        self.edit_deployment(&job, |d| d.schedule = Some(ScheduleProgress { handled_until: time, ..progress }));
        if !missed.is_empty() {
            self.event(id, EventLevel::Warning, EventKind::RunSkipped, EventSubject::NONE, missed.to_owned());
        }
        if let Some(run) = run
            && let Err(obstacle) = self.start_run(&job, &RunSchedule { id, run, environment: BTreeMap::new() }, Some(time))
        {
            let message = format!("skipped the run of {}: {obstacle}", time.whole_seconds());
            self.event(id, EventLevel::Warning, EventKind::RunSkipped, EventSubject::NONE, message);
        }
        true
    }

    pub(super) fn run_schedule(&mut self, request: &RunSchedule) -> CommandResult {
        let (job, _) = self.find_schedule(request.id)?;
        self.start_manual_run(&job, request)?;
        let jobs = self.state.deployment(request.run).map_or_default(|first| self.jobs_of_run(first));
        let created = jobs.iter().map(|job| DeploymentOutcome { id: job.id, outcome: DeploymentChange::Created });
        Ok(Reply::Deployments(created.collect()))
    }

    pub(super) fn start_manual_run(&mut self, job: &Deployment, request: &RunSchedule) -> Result<(), RefusalReason> {
        self.start_run(job, request, None).map_err(|obstacle| obstacle.into_reason(job))
    }

    pub(super) fn suspend_schedule(&mut self, id: DeploymentId, suspended: bool) -> CommandResult {
        let (job, progress) = self.find_schedule(id)?;
        if progress.suspended != suspended {
            let progress = ScheduleProgress { handled_until: self.at, suspended };
            self.edit_deployment(&job, |d| d.schedule = Some(progress));
            let message = if suspended { "schedule suspended: all scheduled runs are skipped" } else { "schedule resumed" };
            self.event(id, EventLevel::Info, EventKind::StatusChanged, EventSubject::NONE, message.to_owned());
        }
        Ok(Reply::Done)
    }

    pub(super) fn expire_run(&mut self, id: DeploymentId) -> bool {
        let jobs = self.state.deployment(id).map_or_default(|job| self.jobs_of_run(job));
        let expires = !jobs.is_empty() && jobs.iter().all(|job| job.is_finished_job());
        for job in jobs.iter().filter(|_| expires) {
            self.mark_deleting(job, "its schedule keeps only newer runs");
        }
        expires
    }

    /// All jobs of the run that contains this one. Empty if no schedule has created it.
    pub(super) fn jobs_of_run(&self, job: &Deployment) -> Vec<Arc<Deployment>> {
        self.state.whole_run_of(job).map_or_default(|run| run.jobs().iter().copied().cloned().collect())
    }

    pub(super) fn delete_runs(&mut self, job: &Deployment) {
        let runs: Vec<_> = self.state.runs_of(&job.spec.namespace, &job.spec.name).filter(|run| !run.deleting).cloned().collect();
        for run in &runs {
            self.mark_deleting(run, "its schedule was deleted");
        }
    }

    /// Skips all times since the snapshot, because the previous incarnation may have started their runs.
    pub(super) fn skip_restored_times(&mut self) {
        let jobs: Vec<_> =
            self.state.deployments().filter(|d| !d.deleting).filter_map(|d| Some((d.clone(), d.schedule?))).collect();
        for (job, progress) in jobs {
            let handled_until = self.at;
            self.edit_deployment(&job, |d| d.schedule = Some(ScheduleProgress { handled_until, ..progress }));
            let since = progress.handled_until.whole_seconds();
            let message = format!("skipped any runs after {since}: the cluster was restored, and they may have started before");
            self.event(job.id, EventLevel::Warning, EventKind::RunSkipped, EventSubject::NONE, message);
        }
    }

    fn find_schedule(&self, id: DeploymentId) -> Result<(Arc<Deployment>, ScheduleProgress), RefusalReason> {
        let found = self.state.deployment(id).filter(|d| !d.deleting);
        let job = found.ok_or_else(|| RefusalReason::not_found(Table::Deployment, id))?;
        let progress = job.schedule.ok_or_else(|| reason!(NoSchedule, deployment = name_of(&job.spec)))?;
        Ok((job.clone(), progress))
    }
}
