//! The progress of a wait as lines for a log. A terminal shows rows instead.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::model::Deployment;
use ring_types::{Condition, DeploymentId, DeploymentStatus, Kind, Reason};

use super::indexes;
use crate::commands::wait::old_instances::{self, OldByWorker};
use crate::resolve::Named;

/// With more deployments than this, all workers share their lines.
const MAX_DETAILED: usize = 20;
/// Maximum number of lines for the new instances of a worker, and for its old ones.
const MAX_STEPS: u32 = 20;

/// The instances of one or more workers.
#[derive(Clone, Copy, Default)]
struct Counts {
    ready: u32,
    desired: u32,
    old: u32,
}

impl Counts {
    fn of(worker: &Deployment, old: &OldByWorker) -> Self {
        // A process without a readiness check is ready at once. The status shows that it has not crashed at its start.
        let runs = worker.status == DeploymentStatus::Running;
        let ready = if runs { worker.ready_replicas } else { 0 };
        let desired = worker.desired_replicas;
        Self { ready: ready.min(desired), desired, old: old.get(&worker.id).map_or(0, |left| left.count) }
    }

    fn plus(self, other: Self) -> Self {
        Self { ready: self.ready + other.ready, desired: self.desired + other.desired, old: self.old + other.old }
    }
}

/// The printed steps of one or more workers. Its numbers only grow, so a crash loop repeats no line.
struct Steps {
    ready: u32,
    stopped: u32,
    most_old: u32,
}

impl Steps {
    fn start(counts: Counts) -> Self {
        Self { ready: counts.ready, stopped: 0, most_old: counts.old }
    }

    /// The line for all changes since the last one, if they complete a step.
    fn advance(&mut self, counts: Counts) -> Option<String> {
        let Counts { ready, desired, old } = counts;
        self.most_old = self.most_old.max(old);
        let stopped = self.most_old - old;
        let step = |count: u32, total: u32| count.saturating_mul(MAX_STEPS) / total.max(1);
        let has_step = |before: u32, now: u32, total: u32| step(now, total) > step(before, total);
        if !has_step(self.ready, ready, desired) && !has_step(self.stopped, stopped, self.most_old) {
            return None;
        }
        let change = |count: u32, one: &str, several: &str| match count {
            0 => None,
            1 => Some(format!("1 {one}")),
            _ => Some(format!("{count} {several}")),
        };
        let started = change(ready.saturating_sub(self.ready), "new instance is ready", "new instances are ready");
        let ended = change(stopped.saturating_sub(self.stopped), "old instance has stopped", "old instances have stopped");
        self.ready = self.ready.max(ready);
        self.stopped = self.stopped.max(stopped);
        let changes: Vec<_> = started.into_iter().chain(ended).collect();
        let left = if self.most_old == 0 { String::new() } else { format!(", {old} old left") };
        Some(format!("{} ({ready} of {desired} ready{left})", changes.join(", ")))
    }
}

/// Facts that are printed at most once for each deployment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Milestone {
    DependencyRuns,
    Unhealthy,
    AwaitsOldInstances,
}

/// Remembers the printed lines, and returns the new ones.
#[derive(Default)]
pub(crate) struct ProgressLog {
    /// Without steps, the log only explains delays.
    has_steps: bool,
    is_detailed: bool,
    /// The last counts of each worker, including finished ones.
    counts: BTreeMap<DeploymentId, Counts>,
    /// The key `None` stands for all workers.
    steps: BTreeMap<Option<DeploymentId>, Steps>,
    /// The last printed reason of each waiting deployment.
    reasons: BTreeMap<DeploymentId, Reason>,
    /// The last printed message of each deployment whose image is pulled.
    pulls: BTreeMap<DeploymentId, String>,
    /// The last printed progress of each parallel job, in tenths.
    tenths: BTreeMap<DeploymentId, u32>,
    /// Deployments that wait for a dependency.
    dependents: BTreeSet<DeploymentId>,
    milestones: BTreeSet<(DeploymentId, Milestone)>,
}

impl ProgressLog {
    pub(crate) fn new(deployments: usize, has_steps: bool) -> Self {
        Self { has_steps, is_detailed: deployments <= MAX_DETAILED, ..Self::default() }
    }

    /// The lines about instances that became ready or have stopped. The first state of a worker has none.
    pub(crate) fn instance_lines(&mut self, found: &[Deployment], old: &OldByWorker) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.has_steps {
            return lines;
        }
        // A failed or replaced version has no old instances, although none has stopped.
        for worker in found.iter().filter(|one| one.kind == Kind::Worker && one.stands()) {
            let counts = Counts::of(worker, old);
            self.counts.insert(worker.id, counts);
            if self.is_detailed {
                lines.extend(self.advance(Some(worker.id), counts).map(|step| format!("{}: {step}", worker.full_name())));
            }
        }
        if !self.is_detailed {
            let sum = self.counts.values().copied().fold(Counts::default(), Counts::plus);
            lines.extend(self.advance(None, sum).map(|step| format!("all workers: {step}")));
        }
        lines
    }

    fn advance(&mut self, worker: Option<DeploymentId>, counts: Counts) -> Option<String> {
        self.steps.entry(worker).or_insert_with(|| Steps::start(counts)).advance(counts)
    }

    /// The lines about the dependencies, indexes and delays of the open deployments.
    pub(crate) fn status_lines(&mut self, open: &[Deployment], old: &OldByWorker) -> Vec<String> {
        let mut lines = Vec::new();
        for deployment in open {
            if self.is_detailed && self.has_steps {
                lines.extend(self.dependency_line(deployment, open));
                lines.extend(self.dependent_line(deployment));
                lines.extend(self.stop_line(deployment, old));
            }
            if self.is_detailed {
                lines.extend(self.health_line(deployment));
                lines.extend(self.index_line(deployment));
            }
            lines.extend(self.reason_line(deployment));
        }
        lines
    }

    /// A worker needs no such line, because its instances have their own.
    fn dependency_line(&mut self, job: &Deployment, open: &[Deployment]) -> Option<String> {
        let needs_job = |one: &&Deployment| {
            one.namespace == job.namespace && one.depends_on.iter().any(|dependency| dependency.deployment == job.name)
        };
        let dependent = open.iter().find(needs_job)?;
        let runs = job.kind == Kind::Job && job.status == DeploymentStatus::Running;
        let is_new = runs && self.milestones.insert((job.id, Milestone::DependencyRuns));
        is_new.then(|| format!("{} runs as a dependency of {}", job.full_name(), dependent.full_name()))
    }

    fn dependent_line(&mut self, deployment: &Deployment) -> Option<String> {
        if deployment.reason == Some(Reason::DependencyWaiting) {
            self.dependents.insert(deployment.id);
            return None;
        }
        let starts =
            matches!(deployment.status, DeploymentStatus::Creating | DeploymentStatus::Restarting | DeploymentStatus::Running);
        let is_new = starts && self.dependents.remove(&deployment.id);
        is_new.then(|| format!("{} starts, because its dependencies are fulfilled", deployment.full_name()))
    }

    fn stop_line(&mut self, worker: &Deployment, old: &OldByWorker) -> Option<String> {
        let left = old_instances::awaited(worker, old)?;
        let is_new = self.milestones.insert((worker.id, Milestone::AwaitsOldInstances));
        is_new.then(|| format!("{} {}", worker.full_name(), left.wait_text()))
    }

    /// An unhealthy worker has the status `running`, so no other line explains why the wait continues.
    fn health_line(&mut self, worker: &Deployment) -> Option<String> {
        let is_new =
            worker.conditions.contains(&Condition::Unhealthy) && self.milestones.insert((worker.id, Milestone::Unhealthy));
        let name = worker.full_name();
        let failing = worker.instances.iter().flat_map(|instance| &instance.failing_checks).next();
        let cause = failing.map_or_default(|one| format!(": {} check {} fails: {}", one.check_type, one.check, one.message));
        is_new.then(|| {
            format!(
                "{name} is unhealthy, and can still recover{cause}; show more with: ring deployment health-checks {name} --latest"
            )
        })
    }

    /// A line for each new state of a pull. Among many deployments, each has only one.
    pub(crate) fn pull_line(&mut self, deployment: &Deployment) -> Option<String> {
        let message = deployment.message.as_ref()?;
        let is_new = self.pulls.insert(deployment.id, message.clone()).is_none_or(|last| self.is_detailed && last != *message);
        is_new.then(|| format!("{}: {message}", deployment.full_name()))
    }

    /// A line for each tenth, because a job can have thousands of indexes.
    fn index_line(&mut self, job: &Deployment) -> Option<String> {
        let counts = job.indexes.filter(|counts| counts.ended() > 0)?;
        let tenths = counts.ended().saturating_mul(10) / counts.total();
        let is_new = self.tenths.insert(job.id, tenths) != Some(tenths);
        is_new.then(|| format!("{}: {}", job.full_name(), indexes::progress(counts)))
    }

    /// A line whenever the reason of a deployment changes. Among many deployments, only the first with a reason has one.
    fn reason_line(&mut self, deployment: &Deployment) -> Option<String> {
        let (reason, message) = (deployment.reason?, deployment.message.as_deref()?);
        let serves =
            deployment.kind == Kind::Worker && deployment.status == DeploymentStatus::Running && reason != Reason::Unproven;
        let is_known = if self.is_detailed {
            // A crashing version returns to this reason after each restart.
            self.reasons.get(&deployment.id).is_some_and(|known| *known == reason || reason == Reason::RollingOut)
        } else {
            self.reasons.values().any(|known| *known == reason)
        };
        if serves || is_known || self.pulls.get(&deployment.id).is_some_and(|pull| pull == message) {
            return None;
        }
        self.reasons.insert(deployment.id, reason);
        let verb = if message.starts_with("waits ") { "" } else { "waits: " };
        Some(format!("{} {verb}{message}", deployment.full_name()))
    }
}

#[cfg(test)]
mod tests {
    use ring_api::model::RolloutPhase;
    use ring_types::{DependencySpec, Prerequisite};
    use uuid::Uuid;

    use super::*;
    use crate::commands::fixtures::{job, worker};
    use crate::commands::wait::old_instances::OldInstances;

    /// The lines for one state of the worker.
    fn lines(log: &mut ProgressLog, ready: u32, desired: u32, old: u32) -> Vec<String> {
        let worker = Deployment { ready_replicas: ready, desired_replicas: desired, ..worker() };
        let old = OldByWorker::from([(worker.id, OldInstances { count: old, ..OldInstances::default() })]);
        log.instance_lines(&[worker], &old)
    }

    #[test]
    fn each_step_of_an_update_has_one_line() {
        let mut log = ProgressLog::new(1, true);
        for (ready, old, expected) in [
            (0, 4, None),
            (1, 4, Some("1 new instance is ready (1 of 4 ready, 4 old left)")),
            (1, 4, None),
            (1, 3, Some("1 old instance has stopped (1 of 4 ready, 3 old left)")),
            // A crash and a restart are no steps.
            (0, 4, None),
            (1, 3, None),
            (4, 1, Some("3 new instances are ready, 2 old instances have stopped (4 of 4 ready, 1 old left)")),
            (4, 0, Some("1 old instance has stopped (4 of 4 ready, 0 old left)")),
        ] {
            let expected: Vec<_> = expected.iter().map(|step| format!("production/api: {step}")).collect();
            assert_eq!(lines(&mut log, ready, 4, old), expected);
        }
    }

    #[test]
    fn a_failed_update_stops_no_old_instance() {
        let mut log = ProgressLog::new(1, true);
        assert!(lines(&mut log, 0, 3, 3).is_empty());
        let failed = Deployment { status: DeploymentStatus::Failed, rollout: Some(RolloutPhase::Failed), ..worker() };
        assert!(log.instance_lines(&[failed], &OldByWorker::new()).is_empty());
    }

    #[test]
    fn a_crash_loop_during_an_update_repeats_no_reason() {
        let (mut log, old) = (ProgressLog::new(1, true), OldByWorker::new());
        let lines = ["rolling_out", "exit_code", "rolling_out", "exit_code"].map(|reason| {
            let (reason, message) = (Some(reason.parse().unwrap()), Some(reason.to_owned()));
            log.status_lines(&[Deployment { status: DeploymentStatus::Creating, reason, message, ..worker() }], &old)
        });
        assert_eq!(lines.concat(), ["production/api waits: rolling_out", "production/api waits: exit_code"]);
    }

    #[test]
    fn a_thousand_replicas_have_twenty_steps() {
        let mut log = ProgressLog::new(1, true);
        let all: Vec<_> = (0..=1000).flat_map(|ready| lines(&mut log, ready, 1000, 0)).collect();
        assert_eq!(all.len(), 20);
        assert_eq!(all[19], "production/api: 50 new instances are ready (1000 of 1000 ready)");
    }

    #[test]
    fn a_thousand_deployments_share_their_lines() {
        let waiting = |n: u128| Deployment {
            id: DeploymentId(Uuid::from_u128(n)),
            status: DeploymentStatus::Pending,
            reason: Some(ring_types::Reason::NotPlaced),
            message: Some("no suitable node".into()),
            ..worker()
        };
        let all: Vec<_> = (0..1000).map(waiting).collect();
        let (mut log, old) = (ProgressLog::new(all.len(), true), OldByWorker::new());
        assert!(log.instance_lines(&all, &old).is_empty());
        assert_eq!(log.status_lines(&all, &old), ["production/api waits: no suitable node"]);
        let mut steps = Vec::new();
        for one in all {
            steps.extend(log.instance_lines(
                &[Deployment { status: DeploymentStatus::Running, replicas: 3, ready_replicas: 3, ..one }],
                &old,
            ));
        }
        assert_eq!(steps.len(), 20);
        assert_eq!(steps[19], "all workers: 150 new instances are ready (3000 of 3000 ready)");
    }

    #[test]
    fn a_dependency_runs_and_its_dependent_starts() {
        let migrate = Deployment { status: DeploymentStatus::Running, ..job() };
        let depends_on =
            vec![DependencySpec { deployment: "migrate".into(), condition: Prerequisite::Completed, restart: false }];
        let starts = Deployment { status: DeploymentStatus::Creating, depends_on, ..worker() };
        let waits = Deployment {
            status: DeploymentStatus::Pending,
            reason: Some(ring_types::Reason::DependencyWaiting),
            message: Some("waits until 'migrate' has completed".into()),
            ..starts.clone()
        };
        let (mut log, old) = (ProgressLog::new(2, true), OldByWorker::new());
        let (before, after) = ([migrate, waits], [starts]);
        assert_eq!(
            log.status_lines(&before, &old),
            ["production/migrate runs as a dependency of production/api", "production/api waits until 'migrate' has completed"]
        );
        assert!(log.status_lines(&before, &old).is_empty());
        assert_eq!(log.status_lines(&after, &old), ["production/api starts, because its dependencies are fulfilled"]);
        assert!(log.status_lines(&after, &old).is_empty());
    }

    #[test]
    fn an_unhealthy_worker_is_named_once() {
        let sick = [Deployment { conditions: vec![Condition::Unhealthy], ..worker() }];
        let mut log = ProgressLog::new(1, true);
        assert!(log.status_lines(&sick, &OldByWorker::new())[0].starts_with("production/api is unhealthy"));
        assert_eq!(log.status_lines(&sick, &OldByWorker::new()), [""; 0]);
    }
}
