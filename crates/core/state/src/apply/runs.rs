//! Creates the jobs of a run, and applies `overlap` to the earlier runs.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ring_types::{DeploymentId, DeploymentStatus, EnvValue, Name, Overlap, Reason, Schedule, Specification, Timestamp};

use super::deployments::Predecessor;
use super::{EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    ApplyDeployment, Deployment, EventKind, EventLevel, Membership, RefusalReason, RejectedNodes, Run, RunSchedule, limits,
};

/// After this number of failed starts in a row, a run of an old version does not block a new version.
const MAX_START_FAILURES: u32 = 5;

/// The name of each job of a run, by its name in the manifest.
type RunNames = BTreeMap<String, Name>;

impl Tx<'_> {
    /// Creates a run, or returns the reason against it. A run without a time is manual.
    ///
    /// All steps are copied now, so that no apply changes a run that has begun.
    pub(super) fn start_run(
        &mut self,
        scheduled: &Deployment,
        request: &RunSchedule,
        time: Option<Timestamp>,
    ) -> Result<(), RunObstacle> {
        let steps = self.state.steps_of(scheduled).into_iter().map(|step| (step_id(request.run, step), step.clone()));
        let templates: Vec<_> = [(request.run, Arc::new(scheduled.clone()))].into_iter().chain(steps).collect();
        if let Some((id, _)) = templates.iter().find(|(id, _)| self.state.deployment(*id).is_some()) {
            return Err(RunObstacle::IdTaken(*id));
        }
        let (scheduled_at, manual) = (time.unwrap_or(self.at), time.is_none());
        let names = self.run_names(templates.iter().map(|(_, template)| &*template.spec), scheduled_at, manual)?;
        let overlap = scheduled.spec.schedule.as_ref().map_or_default(|schedule| schedule.overlap);
        let applied_at = templates.iter().map(|(_, template)| template.created_at).max();
        self.resolve_overlap(scheduled, overlap, applied_at.unwrap_or(scheduled.created_at))?;

        for (id, template) in &templates {
            let spec = Arc::new(run_specification(&template.spec, &names, scheduled_at, request));
            let registry_password = template.registry_password.clone();
            self.create(&ApplyDeployment { registry_password, ..ApplyDeployment::new(*id, spec) }, &Predecessor::Deleting(None));
            // A run reads the files of its schedule, but is no member that a prune could delete.
            self.edit_membership(*id, |membership| *membership = Membership { release: None, ..template.membership.clone() });
        }
        let (schedule, exclusive) = (&scheduled.spec.name, overlap != Overlap::Allow);
        for (id, template) in &templates {
            let step = template.spec.chain.is_some().then(|| template.spec.name.clone());
            self.set_run(*id, Run { schedule: schedule.clone(), step, scheduled_at, manual, exclusive, replaced: false });
        }
        let message = format!("created run '{}'", names[schedule.as_str()]);
        self.event(scheduled.id, EventLevel::Info, EventKind::RunCreated, EventSubject::NONE, message);
        Ok(())
    }

    /// Makes a job a part of the latest run of its schedule. All calls between two events give the same run.
    pub(super) fn set_run(&mut self, id: DeploymentId, run: Run) {
        let Some(job) = self.state.deployment(id).cloned() else { return };
        let order = self.state.clock.next_event;
        self.edit_deployment(&job, |d| (d.run, d.order) = (Some(run), order));
    }

    /// Stops a job of a run for a later one, unless it has ended.
    pub(super) fn replace_run(&mut self, id: DeploymentId) {
        if let Some(earlier) = self.state.deployment(id).filter(|run| self.state.is_unfinished(run)).cloned() {
            self.edit_deployment(&earlier, |d| d.run = d.run.take().map(|run| Run { replaced: true, ..run }));
        }
    }

    fn resolve_overlap(&mut self, scheduled: &Deployment, overlap: Overlap, applied_at: Timestamp) -> Result<(), RunObstacle> {
        let jobs = self.state.runs_of(&scheduled.spec.namespace, &scheduled.spec.name);
        let jobs: Vec<_> = jobs.filter(|job| self.state.is_unfinished(job)).cloned().collect();
        let runs = || jobs.chunk_by(|a, b| a.order == b.order);
        // Runs keep their specification. So a run with a wrong image would block the corrected version forever.
        let is_outdated = |run: &[Arc<Deployment>]| {
            run.iter().all(|job| job.created_at < applied_at && job.status != DeploymentStatus::Running)
        };
        let is_blocked = runs().any(|run| is_outdated(run) && run.iter().any(|job| cannot_start(job)));
        let replaces = |run: &[Arc<Deployment>]| overlap == Overlap::Replace || (is_blocked && is_outdated(run));
        let (replaced, unfinished): (Vec<_>, Vec<_>) = runs().partition(|run| replaces(run) && !run[0].is_replaced_run());
        if let Some([earlier, ..]) = unfinished.first().filter(|_| overlap == Overlap::Skip) {
            let first = self.state.whole_run_of(earlier).map_or(earlier, |run| run.first());
            return Err(RunObstacle::Overlap(first.spec.name.clone()));
        }
        if unfinished.len() >= limits::UNFINISHED_RUNS {
            return Err(RunObstacle::TooMany(unfinished.len()));
        }
        for earlier in replaced.into_iter().flatten() {
            self.replace_run(earlier.id);
        }
        Ok(())
    }

    /// Returns free names with one ending, such as `backup-20261218-013000`. The time is in UTC, so that no time repeats.
    fn run_names<'s>(
        &self,
        specs: impl Iterator<Item = &'s Specification> + Clone,
        time: Timestamp,
        manual: bool,
    ) -> Result<RunNames, RunObstacle> {
        let time = time.whole_seconds().replace(['-', ':', 'Z'], "").replace('T', "-");
        let base = format!("{time}{}", if manual { "-manual" } else { "" });
        let (mut ending, mut number) = (base.clone(), 1);
        loop {
            let (mut names, mut are_free) = (RunNames::new(), true);
            for spec in specs.clone() {
                let text = format!("{}-{ending}", spec.name);
                let name = Name::new(&text).map_err(|_| RunObstacle::InvalidName(text))?;
                are_free &= self.state.deployments_named(&spec.namespace, &name).next().is_none();
                names.insert(spec.name.to_string(), name);
            }
            if are_free {
                return Ok(names);
            }
            number += 1;
            ending = format!("{base}-{number}");
        }
    }
}

pub(super) fn step_id(seed: DeploymentId, step: &Deployment) -> DeploymentId {
    DeploymentId(uuid::Uuid::new_v5(&seed.0, step.spec.name.as_str().as_bytes()))
}

fn run_specification(template: &Specification, names: &RunNames, time: Timestamp, request: &RunSchedule) -> Specification {
    let name = names[template.name.as_str()].clone();
    let mut spec = Specification { name, schedule: None, chain: None, ..template.clone() };
    for dependency in &mut spec.depends_on {
        if let Some(of_run) = names.get(&dependency.deployment) {
            dependency.deployment = of_run.to_string();
        }
    }
    spec.environment.insert(Schedule::TIME_VARIABLE.to_owned(), EnvValue::Plain(time.whole_seconds()));
    spec.environment.extend(request.environment.iter().map(|(key, value)| (key.clone(), EnvValue::Plain(value.clone()))));
    spec.mark_private(request.environment.keys().map(|name| ring_types::ValuePlace::Variable(name).to_string()));
    spec
}

/// Why a schedule cannot start a run.
pub(super) enum RunObstacle {
    IdTaken(DeploymentId),
    Overlap(Name),
    TooMany(usize),
    InvalidName(String),
}

impl RunObstacle {
    pub(super) fn into_reason(self, job: &Deployment) -> RefusalReason {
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
