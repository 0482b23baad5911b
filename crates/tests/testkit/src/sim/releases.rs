//! Simulates releases with a migration, a worker with a rolling update, and a worker with a canary.

mod invariants;
mod leader;

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{
    AbortRelease, ApplyDeployment, ApplyRelease, Deployment, ReleaseCommand, ReleaseTarget, RollbackRelease, State,
};
use ring_types::{
    CanaryPolicy, DependencySpec, DeploymentId, Kind, OnReleaseFailure, Prerequisite, ReleaseStatus, RequestId, Span,
    Specification, UpdateParallelism, UpdatePolicy,
};

use super::check::{Checked, ensure};
use super::clients::{NEVER_READY_IMAGE, readiness_check};
use super::control::Origin;
use super::jobs::{Delivery, job_spec, name};
use super::run::{Event, Options, Sim, Summary, Violation, simulate};
pub(super) use invariants::{is_side_by_side, is_withdrawn};

/// Images of `web` whose requests fail for each leader, or only for the leaders of odd or even terms.
const FAILING: &str = "web:failing";
const FAILING_IN_ODD_TERMS: &str = "web:odd";
const FAILING_IN_EVEN_TERMS: &str = "web:even";
/// The time limit of a release without other faults than one election, in milliseconds.
const RELEASE_TIME: i64 = 180_000;
/// The deadline of updates between random faults. It is short, so that some of them fail.
const SHORT_DEADLINE: Span = Span::seconds(15);

/// The events of the second release of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    /// The canary passes, and a user rolls the release back after its success.
    RolledBack,
    /// The canary has too many errors.
    Errors,
    /// The canary never becomes ready.
    NeverReady,
    /// Only the first leader counts errors, so its late decision can contradict that of the next one.
    ErrorsBeforeElection,
    /// Only the second leader counts errors.
    ErrorsAfterElection,
    /// A user promotes a blue-green version, and aborts the release while the old instances still run.
    Aborted,
    /// A third release replaces a canary that waits for its promotion.
    Superseded,
}

/// The faults of a history with releases.
#[derive(Clone, Copy, Debug)]
pub enum ReleaseScenario {
    /// The leader crashes after this number of steps of the second release. It stays if the release ends earlier.
    Election { course: Course, step: usize, delivery: Delivery },
    /// Random releases, promotions, aborts and rollbacks, with random faults.
    Random,
}

/// The observations of a history with releases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReleaseHistory {
    /// The numbers of events.
    pub summary: Summary,
    /// The statuses of the kept releases, oldest first.
    pub statuses: Vec<ReleaseStatus>,
    /// The images of the workers with a live instance at the end, sorted.
    pub images: Vec<String>,
    /// For each canary, whether it was promoted.
    pub decisions: BTreeMap<DeploymentId, bool>,
}

/// The settings and observations of a scenario. The default does not change other histories.
#[derive(Default)]
pub(crate) struct Releases {
    course: Option<Course>,
    decisions: BTreeMap<DeploymentId, bool>,
}

/// Simulates one history of a scenario.
///
/// # Errors
/// [`Violation`] if an invariant is broken.
pub fn run_releases(options: Options, scenario: ReleaseScenario) -> Result<ReleaseHistory, Box<Violation>> {
    let sim = simulate(options, |sim| sim.run_release_scenario(scenario))?;
    let state = sim.control.tip();
    let runs = |d: &&Arc<Deployment>| d.spec.kind == Kind::Worker && state.instances_of(d.id).any(|i| i.state.is_live());
    let mut images: Vec<_> = state.deployments().filter(runs).map(|worker| worker.spec.image.clone()).collect();
    images.sort();
    let statuses = state.releases().map(|release| release.status).collect();
    Ok(ReleaseHistory { summary: sim.summary, statuses, images, decisions: sim.releases.decisions })
}

fn target(if_release: Option<u64>) -> Result<ReleaseTarget, String> {
    Ok(ReleaseTarget { namespace: name("ns")?, name: name("shop")?, if_release })
}

fn worker(text: &str, image: String, replicas: u32, update: UpdatePolicy) -> Result<Specification, String> {
    let depends_on =
        vec![DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false }];
    let health_checks = vec![readiness_check()];
    let job = job_spec(text)?;
    let mut spec = Specification::new(job.namespace, job.name, Kind::Worker, job.runtime, &image);
    (spec.replicas, spec.restart, spec.update) = (replicas, job.restart, Some(update));
    Ok(Specification { health_checks, depends_on, ..spec })
}

/// Returns an update of two slots at a time. Without `duration`, its canary waits for a user.
fn with_canary(duration: Option<Span>) -> UpdatePolicy {
    let canary = Some(CanaryPolicy { duration, ..CanaryPolicy::default() });
    UpdatePolicy { parallelism: UpdateParallelism::Count(2), canary, ..UpdatePolicy::default() }
}

fn timed_canary() -> UpdatePolicy {
    with_canary(Some(Span::seconds(2)))
}

fn blue_green(duration: Option<Span>, keep_previous: Span) -> UpdatePolicy {
    let (replicas, keep_previous) = (UpdateParallelism::Percent(100), Some(keep_previous));
    let canary = Some(CanaryPolicy { replicas, weight: 0, duration, keep_previous, ..CanaryPolicy::default() });
    UpdatePolicy { canary, ..with_canary(None) }
}

/// A request of the user of a course.
enum UserRequest {
    Promote,
    Abort,
    Rollback,
    Apply,
}

/// Returns the request that is due. It follows from the state, so the user repeats it after a lost reply.
fn due_request(state: &State, course: Course) -> Option<UserRequest> {
    let second = state.releases().next_back().filter(|newest| newest.number == 2)?;
    let canary = state.deployments().filter(|d| d.is_rolling_out()).find_map(|d| d.canary()).unwrap_or_default();
    match course {
        Course::RolledBack if second.status == ReleaseStatus::Succeeded => Some(UserRequest::Rollback),
        Course::Aborted if canary.promoted_at.is_some() => Some(UserRequest::Abort),
        Course::Aborted if canary.ready_at.is_some() => Some(UserRequest::Promote),
        Course::Superseded if canary.ready_at.is_some() => Some(UserRequest::Apply),
        _ => None,
    }
}

impl Sim {
    fn run_release_scenario(&mut self, scenario: ReleaseScenario) -> Checked {
        self.queue.retain(|_, event| !matches!(**event, Event::Client));
        self.chaos = matches!(scenario, ReleaseScenario::Random);
        self.jobs.longest_process = Some(if self.chaos { 3000 } else { 200 });
        self.after(0, Event::Timers);
        self.after(0, Event::Releases);
        self.wait_for_leader()?;
        let first = self.manifest(1, "web:1", timed_canary(), None)?;
        self.submit(first.into())?;
        match scenario {
            ReleaseScenario::Election { course, step, delivery } => self.run_course(course, step, delivery)?,
            ReleaseScenario::Random => self.with_faults(Self::some_release_request)?,
        }
        self.wait_recovered()?;
        invariants::check_running_images(self.control.tip())
    }

    fn run_course(&mut self, course: Course, step: usize, delivery: Delivery) -> Checked {
        self.wait_recovered()?;
        let (image, update) = match course {
            Course::RolledBack => ("web:2", timed_canary()),
            Course::Errors => (FAILING, timed_canary()),
            Course::NeverReady => (NEVER_READY_IMAGE, UpdatePolicy { deadline: Some(Span::seconds(5)), ..timed_canary() }),
            Course::ErrorsBeforeElection => (FAILING_IN_ODD_TERMS, timed_canary()),
            Course::ErrorsAfterElection => (FAILING_IN_EVEN_TERMS, timed_canary()),
            Course::Aborted => ("web:2", blue_green(None, Span::seconds(3600))),
            Course::Superseded => ("web:2", with_canary(None)),
        };
        let second = self.manifest(2, image, update, Some(1))?;
        self.submit(second.into())?;
        self.releases.course = Some(course);
        let has_ended = |state: &State| !state.releases().any(|one| one.is_progressing()) && due_request(state, course).is_none();
        self.elect_before(has_ended, RELEASE_TIME, step, delivery)?;
        // All late messages arrive during this time.
        self.advance(self.now + 8000)?;
        let deadline = self.now + RELEASE_TIME;
        while !has_ended(self.control.tip()) {
            ensure(self.now < deadline, || format!("a release has not ended: {:?}", self.find_unrecovered()))?;
            self.advance(self.now + 1000)?;
        }
        Ok(())
    }

    /// Returns a release in which each member changes.
    fn manifest(
        &mut self,
        version: i64,
        image: &str,
        update: UpdatePolicy,
        after: Option<u64>,
    ) -> Result<ReleaseCommand, String> {
        // A third of all processes fail. Without other faults, the migration must succeed in the end.
        let retries = if self.chaos { 2 } else { 20 };
        let migrate = Specification { image: format!("migrate:{version}"), retries, ..job_spec("migrate")? };
        let api = worker("api", format!("api:{version}"), 2, UpdatePolicy::default())?;
        let specs = [migrate, api, worker("web", image.to_owned(), 4, update)?];
        let deployments = specs.map(|spec| ApplyDeployment::new(DeploymentId(self.rng.uuid()), Arc::new(spec))).into();
        let keeps = self.chaos && self.rng.chance(30);
        Ok(ReleaseCommand::Apply(ApplyRelease {
            target: target(after)?,
            on_failure: if keeps { OnReleaseFailure::Keep } else { OnReleaseFailure::Rollback },
            author: String::new(),
            note: String::new(),
            prune: false,
            namespaces: Vec::new(),
            configs: Vec::new(),
            deployments,
            force: false,
            rollout_deadline: self.chaos.then_some(SHORT_DEADLINE),
            secrets: Vec::new(),
            files: Vec::new(),
            spared: Vec::new(),
            watch: Span::ZERO,
            partial: false,
        }))
    }

    fn command_for(&mut self, request: &UserRequest, after: Option<u64>) -> Result<ReleaseCommand, String> {
        let (target, author, id_seed) = (target(after)?, String::new(), DeploymentId(self.rng.uuid()));
        let (note, rollout_deadline) = (String::new(), self.chaos.then_some(SHORT_DEADLINE));
        Ok(match request {
            UserRequest::Promote => ReleaseCommand::Promote(target),
            UserRequest::Abort => ReleaseCommand::Abort(AbortRelease { target, author, id_seed }),
            UserRequest::Rollback => ReleaseCommand::Rollback(RollbackRelease {
                target,
                to: None,
                author,
                note,
                prune: false,
                id_seed,
                rollout_deadline,
            }),
            UserRequest::Apply => self.manifest(3, "web:3", timed_canary(), after)?,
        })
    }

    /// Runs the loops of the leader for releases and canaries, and the user of the course.
    pub(crate) fn continue_releases(&mut self) -> Checked {
        self.after(250, Event::Releases);
        self.lead_releases();
        if let Some(request) = self.releases.course.and_then(|course| due_request(self.control.tip(), course)) {
            let (command, id) = (self.command_for(&request, Some(2))?, RequestId(self.rng.uuid()));
            self.propose(Origin::Client, id, command.into());
        }
        Ok(())
    }

    fn some_release_request(&mut self) -> Checked {
        let command = match self.rng.range(0, 10) {
            0 => self.command_for(&UserRequest::Promote, None)?,
            1 => self.command_for(&UserRequest::Abort, None)?,
            2 => self.command_for(&UserRequest::Rollback, None)?,
            _ => {
                let good = format!("web:{}", self.now);
                let images = [good.as_str(), &good, &good, FAILING, FAILING_IN_ODD_TERMS, NEVER_READY_IMAGE];
                let updates = [timed_canary(), timed_canary(), blue_green(Some(Span::seconds(2)), Span::seconds(5))];
                let (image, update) = (images[self.rng.range(0, 6) as usize], updates[self.rng.range(0, 3) as usize]);
                self.manifest(self.now, image, update, None)?
            }
        };
        let id = RequestId(self.rng.uuid());
        self.propose(Origin::Client, id, command.into());
        Ok(())
    }
}
