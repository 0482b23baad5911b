//! Commands and actions that start, skip and delete the runs of scheduled jobs.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ring_types::{DeploymentId, DeploymentStatus, EnvValue, Name, Overlap, Reason, Schedule, Specification, Timestamp};

use super::deployments::Predecessor;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    ApplyDeployment, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Membership, RefusalReason,
    RejectedNodes, Reply, Run, RunSchedule, ScheduleProgress, Table, limits,
};

/// After this number of failed starts in a row, a run of an old version does not block a new version.
const MAX_START_FAILURES: u32 = 5;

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
        Ok(Reply::Deployments(vec![DeploymentOutcome { id: request.run, outcome: DeploymentChange::Created }]))
    }

    pub(super) fn start_manual_run(&mut self, job: &Deployment, request: &RunSchedule) -> Result<(), RefusalReason> {
        self.start_run(job, request, None).map_err(|obstacle| obstacle.into_reason(job))
    }

    /// Stops a run for a later one, unless it has ended.
    pub(super) fn replace_run(&mut self, id: DeploymentId) {
        if let Some(earlier) = self.state.deployment(id).filter(|run| self.state.is_unfinished(run)).cloned() {
            self.edit_deployment(&earlier, |d| d.run = d.run.take().map(|run| Run { replaced: true, ..run }));
        }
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
        let Some(run) = self.state.deployment(id).filter(|d| d.run.is_some() && d.is_finished_job()).cloned() else {
            return false;
        };
        self.mark_deleting(&run, "its schedule keeps only newer runs");
        true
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

    /// Creates a run, or returns the reason against it. A run without a time is manual.
    fn start_run(&mut self, job: &Deployment, request: &RunSchedule, time: Option<Timestamp>) -> Result<(), RunObstacle> {
        if self.state.deployment(request.run).is_some() {
            return Err(RunObstacle::IdTaken(request.run));
        }
        let (scheduled_at, manual) = (time.unwrap_or(self.at), time.is_none());
        let name = self.run_name(job, scheduled_at, manual)?;
        let overlap = job.spec.schedule.as_ref().map_or_default(|schedule| schedule.overlap);
        self.resolve_overlap(job, overlap)?;

        let message = format!("created run '{name}'");
        let mut spec = Specification { name, schedule: None, ..Specification::clone(&job.spec) };
        spec.environment.insert(Schedule::TIME_VARIABLE.to_owned(), EnvValue::Plain(scheduled_at.whole_seconds()));
        spec.environment.extend(request.environment.iter().map(|(key, value)| (key.clone(), EnvValue::Plain(value.clone()))));
        spec.mark_private(request.environment.keys().map(|name| ring_types::ValuePlace::Variable(name).to_string()));
        let registry_password = job.registry_password.clone();
        let new = ApplyDeployment { registry_password, ..ApplyDeployment::new(request.run, Arc::new(spec)) };
        self.create(&new, &Predecessor::Deleting(None));
        // A run reads the files of its schedule, but is no member that a prune could delete.
        self.edit_membership(new.id, |membership| *membership = Membership { release: None, ..job.membership.clone() });
        let exclusive = overlap != Overlap::Allow;
        self.set_run(new.id, Run { schedule: job.spec.name.clone(), scheduled_at, manual, exclusive, replaced: false });
        self.event(job.id, EventLevel::Info, EventKind::RunCreated, EventSubject::NONE, message);
        Ok(())
    }

    /// Makes a new job the latest run of its schedule.
    pub(super) fn set_run(&mut self, id: DeploymentId, run: Run) {
        let Some(job) = self.state.deployment(id).cloned() else { return };
        let order = self.state.clock.next_event;
        self.edit_deployment(&job, |d| (d.run, d.order) = (Some(run), order));
    }

    fn resolve_overlap(&mut self, job: &Deployment, overlap: Overlap) -> Result<(), RunObstacle> {
        let runs = self.state.runs_of(&job.spec.namespace, &job.spec.name);
        let unfinished: Vec<_> = runs.filter(|run| self.state.is_unfinished(run)).cloned().collect();
        // Runs keep their specification. So a run with a wrong image would block the corrected version forever.
        let is_outdated = |run: &Deployment| run.created_at < job.created_at && run.status != DeploymentStatus::Running;
        let is_blocked = unfinished.iter().any(|run| is_outdated(run) && cannot_start(run));
        let replaces = |run: &Deployment| overlap == Overlap::Replace || (is_blocked && is_outdated(run));
        let (replaced, unfinished): (Vec<_>, Vec<_>) =
            unfinished.into_iter().partition(|run| replaces(run) && !run.is_replaced_run());
        if let Some(earlier) = unfinished.first().filter(|_| overlap == Overlap::Skip) {
            return Err(RunObstacle::Overlap(earlier.spec.name.clone()));
        }
        if unfinished.len() >= limits::UNFINISHED_RUNS {
            return Err(RunObstacle::TooMany(unfinished.len()));
        }
        for earlier in &replaced {
            self.replace_run(earlier.id);
        }
        Ok(())
    }

    /// Returns a free name such as `backup-20261218-013000`. The time is in UTC, so that no time repeats.
    fn run_name(&self, job: &Deployment, time: Timestamp, manual: bool) -> Result<Name, RunObstacle> {
        let time = time.whole_seconds().replace(['-', ':', 'Z'], "").replace('T', "-");
        let base = format!("{}-{time}{}", job.spec.name, if manual { "-manual" } else { "" });
        let candidates = std::iter::once(base.clone()).chain((2..u32::MAX).map(|number| format!("{base}-{number}")));
        let is_free = |name: &Name| self.state.deployments_named(&job.spec.namespace, name).next().is_none();
        candidates.map_while(|text| Name::new(&text).ok()).find(is_free).ok_or(RunObstacle::InvalidName(base))
    }
}

/// Why a schedule cannot start a run.
enum RunObstacle {
    IdTaken(DeploymentId),
    Overlap(Name),
    TooMany(usize),
    InvalidName(String),
}

impl RunObstacle {
    fn into_reason(self, job: &Deployment) -> RefusalReason {
        let deployment = name_of(&job.spec);
        match self {
            Self::IdTaken(id) => reason!(RunIdTaken, deployment, id),
            Self::Overlap(run) => reason!(RunOverlaps, deployment, run),
            Self::TooMany(count) => reason!(TooManyRuns, deployment, count),
            Self::InvalidName(run) => reason!(InvalidRunName, deployment, run),
        }
    }
}

/// The event of a skipped run stores this text, so a change needs a new format.
impl fmt::Display for RunObstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IdTaken(id) => write!(f, "deployment id {id} is taken"),
            Self::Overlap(run) => write!(f, "run '{run}' has not ended, and overlap is skip"),
            Self::TooMany(count) => write!(f, "{count} earlier runs have not ended, which is the limit"),
            Self::InvalidName(run) => write!(f, "'{run}' is not a valid name"),
        }
    }
}

/// The run needs a correction. A single failed start and busy nodes do not count, because such a run still starts.
fn cannot_start(run: &Deployment) -> bool {
    use crate::RejectionReason::{Constraint, Group, RuntimeMissing};
    let excludes = |nodes: &RejectedNodes| matches!(nodes.reason, Constraint(_) | Group(_) | RuntimeMissing(_));
    let has_no_node = run.placement_failure.as_ref().is_some_and(|failure| failure.reasons.iter().all(excludes));
    let is_blocked =
        matches!(run.reason, Some(Reason::InsufficientResources | Reason::DependencyFailed | Reason::DependencyMissing));
    let lacks_object = run.status == DeploymentStatus::ConfigError && run.start_failures == 0;
    has_no_node || is_blocked || lacks_object || run.start_failures >= MAX_START_FAILURES
}
