//! The symptoms of workers. All versions of a name count together.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_state::{Cause, Deployment, Instance, Phase, Problem, State, Subject, Symptom, TimelineEntry};
use ring_types::{DeploymentStatus, Name, NodeId, ProblemKind, TimelineKind, Timestamp, counted};

use super::{FAILURE_AGE, Pace};

/// A worker that is down, lacks instances or crashes has one problem.
const PART: &str = "instances";
/// The number of crashes that is a problem, also if each restart succeeds.
const MANY_CRASHES: u32 = 4;

/// By the namespace and the name of the deployment.
pub(super) type Crashes<'a> = BTreeMap<(&'a Name, &'a str), Vec<&'a TimelineEntry>>;

/// The entries of the timeline count each exit. A sample of the status could miss a whole crash loop. The period is long, because
/// a leak kills a worker again and again, with pauses.
pub(super) fn recent_crashes(state: &State, now: Timestamp, pace: Pace) -> Crashes<'_> {
    let mut crashes = Crashes::new();
    for entry in state.timeline_since(now - pace.minutes(15)) {
        if let (TimelineKind::Exit | TimelineKind::MemoryKill, Some(namespace)) = (entry.kind, &entry.subject.namespace) {
            crashes.entry((namespace, &entry.subject.name)).or_default().push(entry);
        }
    }
    crashes
}

pub(super) fn symptom<'a>(
    state: &State,
    worker: &'a Deployment,
    crashes: &Crashes<'a>,
    now: Timestamp,
    pace: Pace,
) -> Option<Symptom> {
    if worker.has_failed_rollout() {
        return failed_update(state, worker, now);
    }
    if worker.is_rolling_out() && state.parent_of(worker).is_some() {
        return waiting_canary(worker).or_else(|| stuck_update(state, worker));
    }
    if worker.status == DeploymentStatus::Completed {
        return ended_server(worker);
    }
    let is_done = worker.is_in_phase(Phase::Done) && worker.conditions.is_empty();
    let crashes = crashes.get(&(&worker.spec.namespace, worker.spec.name.as_str()));
    if (is_done && crashes.is_none()) || worker.desired_replicas() == 0 {
        return None;
    }
    let subject = Subject::of(worker);
    let update = state.child_of(worker).map(AsRef::as_ref).filter(|child| child.is_rolling_out());
    let versions = state.deployments_named(&worker.spec.namespace, &worker.spec.name);
    // The crashes of a failed update say nothing about the version that has stayed.
    let from = versions.filter(|one| one.has_failed_rollout()).map(|one| one.updated_at).fold(worker.created_at, Timestamp::max);
    let own = crashes
        .into_iter()
        .flatten()
        .filter(|entry| update.is_none() && entry.last_at > from && may_be_own(state, worker, entry));
    let crashes: Vec<_> = own.copied().collect();
    let stored = state.problem(&Problem::key_of(&subject, PART)).filter(|problem| problem.ended_at.is_none());
    let facts = Facts { state, worker, update, crashes, open: stored.map(|problem| problem.symptom.kind), now, pace };
    facts.lack().or_else(|| facts.repeated_crashes()).map(|found| Symptom { part: PART.to_owned(), ..found })
}

/// The timeline has the crashes of all versions, also of a deleted update. A crash of this one leads to a later instance.
fn may_be_own(state: &State, worker: &Deployment, crash: &TimelineEntry) -> bool {
    let is_witness = |one: &&Arc<Instance>| one.memory_kills == 0 && one.created_at < crash.at;
    let live: Vec<_> = state.live_instances_of(worker.id).collect();
    crash.at >= worker.created_at && ((live.len() as u32) < worker.desired_replicas() || !live.iter().all(is_witness))
}

/// The time since which all instances of a worker have run without a crash.
pub(super) fn recovered_at(state: &State, symptom: &Symptom) -> Option<Timestamp> {
    let Subject { namespace, name, .. } = &symptom.subject;
    let worker = state.deployment_named(namespace.as_ref().filter(|_| symptom.part == PART)?, &Name::new(name).ok()?)?;
    let starts = state.live_instances_of(worker.id).map(|one| one.ready_at.or(one.running_since)).collect::<Option<Vec<_>>>()?;
    let crashes =
        state.timeline_of(&symptom.subject).filter(|one| matches!(one.kind, TimelineKind::Exit | TimelineKind::MemoryKill));
    // Only a crash keeps a problem open after the recovery.
    Some(starts.into_iter().max()?.max(crashes.map(|one| one.last_at).max()?))
}

fn ended_server(worker: &Deployment) -> Option<Symptom> {
    (worker.is_published() && worker.desired_replicas() > 0).then(|| {
        let (subject, cause) = (Subject::of(worker), "it has exited with code 0, and its restart policy does not start it again");
        let next = format!("ring logs {subject} --all --tail 20");
        let found = Symptom::new(ProblemKind::WorkerDown, subject, "no longer serves its routes or ports", cause, next);
        Symptom { part: PART.to_owned(), since: Some(worker.updated_at), ..found }
    })
}

struct Facts<'a> {
    state: &'a State,
    worker: &'a Deployment,
    update: Option<&'a Deployment>,
    /// Ordered by their last time.
    crashes: Vec<&'a TimelineEntry>,
    /// The kind of the problem that the worker already has.
    open: Option<ProblemKind>,
    now: Timestamp,
    pace: Pace,
}

impl Facts<'_> {
    /// A normal start, update or move also lacks instances. So it takes a fault, or a long time without a change.
    fn lack(&self) -> Option<Symptom> {
        let Self { state, worker, update, .. } = *self;
        let desired = update.map_or(u32::MAX, Deployment::desired_replicas).min(worker.desired_replicas());
        let ready = stable_count(state, worker) + update.map_or(0, |child| stable_count(state, child));
        // Crashes with good times between them, as from a leak, are no loop.
        let is_repeated = self.count() > 2 && worker.restart_count > 1;
        let loops = self.open == Some(ProblemKind::WorkerDown) && desired == 1 && is_repeated && self.has_just_crashed();
        let faulty = update.filter(|_| ready == 0).into_iter().chain([worker]).find(|one| has_fault(state, one));
        let version = faulty.or(update).unwrap_or(worker);
        let failing = failing_check(state, version).filter(|_| faulty.is_some());
        let has_begun = matches!(self.open, Some(ProblemKind::WorkerDown | ProblemKind::WorkerDegraded));
        let is_stuck = version.updated_at + self.pace.minutes(10) <= self.now && !waits_normally(version);
        let is_lacking = ready < desired && (faulty.is_some() || has_begun || is_stuck);
        let (kind, summary) = match ready {
            0 if is_lacking => (ProblemKind::WorkerDown, format!("has 0 of {} ready", counted(desired, "instance"))),
            _ if loops => (ProblemKind::WorkerDown, "crashes after each start".to_owned()),
            _ if is_lacking => (ProblemKind::WorkerDegraded, format!("has {ready} of {} ready", counted(desired, "instance"))),
            _ if failing.is_some() => (ProblemKind::WorkerDegraded, "is unhealthy".to_owned()),
            _ => return None,
        };
        let crashed = self.describe_crashes().filter(|_| loops || version.verdict().cause == Some(Cause::Crashing));
        let quotes_output = failing.is_some() || matches!(version.verdict().cause, Some(Cause::Unhealthy | Cause::Unproven));
        let has_output =
            quotes_output || crashed.is_some() || matches!(version.verdict().cause, Some(Cause::Crashing | Cause::Exited));
        let next = if has_output { self.next_after_crash() } else { format!("ring status {}", Subject::of(worker)) };
        let message = Some(version.message.clone()).filter(|message| !message.is_empty());
        let text = failing.or(crashed).or(message).or_else(|| self.describe_crashes()).unwrap_or_default();
        let found = Symptom::new(kind, Subject::of(worker), summary, text, next);
        Some(Symptom { quotes_output, is_covered: !has_output && waits_for_node(state, version), ..found })
    }

    fn repeated_crashes(&self) -> Option<Symptom> {
        let was_killed = self.crashes.last()?.kind == TimelineKind::MemoryKill;
        if (!was_killed && self.count() < MANY_CRASHES) || self.were_announced() {
            return None;
        }
        let summary = if was_killed { "has run out of memory" } else { "crashes repeatedly" };
        let (cause, next) = (self.describe_crashes()?, self.next_after_crash());
        Some(Symptom::new(ProblemKind::WorkerCrashes, Subject::of(self.worker), summary, cause, next))
    }

    /// The crashes belong to an outage with its own alert. As a further problem, they would delay its end.
    fn were_announced(&self) -> bool {
        let subject = Subject::of(self.worker);
        let mut ends = self.state.timeline_of(&subject).filter(|one| one.kind == TimelineKind::Resolved);
        self.state.problem(&Problem::key_of(&subject, PART)).is_some_and(|stored| stored.announced_critical)
            || ends.next().zip(self.crashes.last()).is_some_and(|(end, crash)| end.at >= crash.last_at)
    }

    fn count(&self) -> u32 {
        self.crashes.iter().fold(0, |sum, entry| sum.saturating_add(entry.count))
    }

    fn has_just_crashed(&self) -> bool {
        self.crashes.last().is_some_and(|last| self.now < last.last_at + self.pace.minutes(1))
    }

    fn describe_crashes(&self) -> Option<String> {
        let last = self.crashes.last()?;
        let node = last.node.as_ref().map_or_default(|node| format!(" on {node}"));
        let times = if last.count > 1 { format!(", {} times", last.count) } else { String::new() };
        Some(format!("{}{node}{times}", last.message))
    }

    /// A program prints nothing about its memory kill.
    fn next_after_crash(&self) -> String {
        let name = Subject::of(self.worker);
        if self.crashes.last().is_some_and(|last| last.kind == TimelineKind::MemoryKill) {
            format!("ring top {name} --since 1h")
        } else {
            format!("ring logs {name} --all --since 10m --tail 20")
        }
    }
}

/// An instance in a crash loop serves for a moment after each start, so it counts only after its proof.
fn stable_count(state: &State, version: &Deployment) -> u32 {
    let proven = Some(version.verdict()).filter(|verdict| verdict.cause == Some(Cause::Crashing)).map(|verdict| verdict.proven);
    state.serving_count(version).min(proven.unwrap_or(u32::MAX))
}

fn has_fault(state: &State, version: &Deployment) -> bool {
    use Cause::{
        Crashing, DataMissing, DataMoved, DependencyFailed, DependencyMissing, Exited, InvalidSchedule, NoCapacity, NoNode,
        NodeLost, NodeUnreachable, ReferenceMissing, StartFailed, TooLarge, Unhealthy, UnknownUser, UploadConflict,
    };
    let is_fault = matches!(
        version.verdict().cause,
        Some(
            Crashing
                | Unhealthy
                | StartFailed
                | NodeUnreachable
                | NoNode
                | NoCapacity
                | DependencyMissing
                | DependencyFailed
                | ReferenceMissing
                | TooLarge
                | Exited
                | NodeLost
                | InvalidSchedule
                | DataMissing
                | DataMoved
                | UnknownUser
                | UploadConflict
        )
    );
    is_fault || failing_check(state, version).is_some()
}

/// A migration or a pull can take long.
fn waits_normally(version: &Deployment) -> bool {
    matches!(version.verdict().cause, Some(Cause::Dependency | Cause::Pulling | Cause::Promotion | Cause::Updating))
}

fn failing_check(state: &State, version: &Deployment) -> Option<String> {
    let mut running = state.live_instances_of(version.id).filter(|instance| instance.goal == ring_types::Goal::Run);
    let failing = running.find_map(|instance| instance.health.as_deref()?.failing.first())?;
    Some(format!("its health check fails: {}", failing.message))
}

fn waits_for_node(state: &State, version: &Deployment) -> bool {
    let is_down =
        |id: NodeId| state.node(id).is_some_and(|node| node.status.is_down() || node.outage(version.spec.runtime).is_some());
    let homes = (0..version.desired_replicas()).filter_map(|slot| state.data_node(version, slot));
    let may_run = state.instances_of(version.id).filter(|instance| instance.uses_resources());
    may_run.map(|instance| instance.node).chain(homes).any(is_down)
}

/// A failed release already names its member.
fn failed_update(state: &State, failed: &Deployment, now: Timestamp) -> Option<Symptom> {
    let (namespace, name) = (&failed.spec.namespace, &failed.spec.name);
    let is_superseded = state.deployments_named(namespace, name).any(|other| other.created_at > failed.created_at);
    let has_failed_release = failed.membership.release.as_ref().is_some_and(|release| {
        let has_member = |one: &Arc<ring_state::Release>| one.member(name).is_some_and(|own| own.deployment == Some(failed.id));
        state.releases_named(namespace, release).any(has_member)
    });
    if is_superseded || has_failed_release || failed.updated_at + FAILURE_AGE <= now {
        return None;
    }
    let is_served = state.parent_of(failed).is_some_and(|parent| state.serving_count(parent) > 0);
    let summary = if is_served { "could not be updated, and runs its previous version" } else { "could not be updated" };
    let is_own_exit = |one: &&Arc<TimelineEntry>| one.kind == TimelineKind::Exit && one.last_at >= failed.created_at;
    let next = match state.timeline_of(&Subject::of(failed)).find(is_own_exit) {
        Some(_) => format!("ring logs {namespace}/{name} --all --since 1d --tail 20"),
        None => format!("ring status {namespace}/{name}"),
    };
    let found = Symptom::new(ProblemKind::UpdateFailed, Subject::of(failed), summary, &failed.message, next);
    Some(Symptom { since: Some(failed.updated_at), quotes_output: true, ..found })
}

fn waiting_canary(update: &Deployment) -> Option<Symptom> {
    (update.verdict().cause == Some(Cause::Promotion)).then(|| {
        let (subject, summary) = (Subject::of(update), "has a canary that waits for promotion");
        let next = format!("ring status {subject}");
        Symptom { since: Some(update.updated_at), ..Symptom::new(ProblemKind::CanaryWaits, subject, summary, "", next) }
    })
}

/// Without a serving instance of the previous version, the worker itself has the problem.
fn stuck_update(state: &State, update: &Deployment) -> Option<Symptom> {
    let is_served = state.parent_of(update).is_some_and(|parent| state.serving_count(parent) > 0);
    (is_served && has_fault(state, update)).then(|| {
        let (subject, summary) = (Subject::of(update), "has an update that does not become ready");
        let next = format!("ring status {subject}");
        let cause = failing_check(state, update).unwrap_or_else(|| update.message.clone());
        let found = Symptom::new(ProblemKind::UpdateStuck, subject, summary, cause, next);
        Symptom { since: Some(update.created_at), quotes_output: true, ..found }
    })
}
