//! The symptoms of a worker that concern single slots: its primary, and the slots that a user has stopped.

use ring_state::{Deployment, State, Subject, Symptom};
use ring_types::{Goal, ProblemKind, Span, Timestamp};

use crate::messages::members::{member, stopped_slots};

/// A worker has one problem, whether it has no primary or two.
const PART: &str = "primary";
/// The former primary keeps its claim until its probes have failed, or until its node counts as unreachable.
const OVERLAP: Span = Span::seconds(20);

pub(super) fn symptoms(state: &State, worker: &Deployment, now: Timestamp) -> impl Iterator<Item = Symptom> {
    let is_current = || state.deployment_named(&worker.spec.namespace, &worker.spec.name).is_some_and(|one| one.id == worker.id);
    let has_members = worker.spec.primary.is_some() || !worker.stopped_slots.is_empty();
    let found = (has_members && is_current()).then(|| [of_primary(state, worker, now), of_stopped_slots(state, worker)]);
    found.into_iter().flatten().flatten()
}

fn of_primary(state: &State, worker: &Deployment, now: Timestamp) -> Option<Symptom> {
    if !state.follows_primary(worker) {
        return None;
    }
    let reachable = state.claimants(worker).filter(|instance| state.is_reachable(instance)).count();
    let found = match reachable {
        0 => no_primary(state, worker),
        1 => unready_primary(state, worker),
        _ => two_primaries(state, worker, now),
    };
    found.map(|found| Symptom { part: PART.to_owned(), ..found })
}

/// A worker without a ready instance has its own problem.
fn no_primary(state: &State, worker: &Deployment) -> Option<Symptom> {
    state.wanted_slots(worker).into_iter().find(|slot| state.is_served(worker, *slot))?;
    let cause = match state.primary_of(worker) {
        Some(last) => format!("the last one, {}, does not answer, and no other has taken over", member(state, last)),
        None => "no instance passes the check `primary`".to_owned(),
    };
    let subject = Subject::of(worker);
    let next = format!("ring deployment health-checks {subject}, and ring logs {subject} --tail 20");
    Some(Symptom::new(ProblemKind::NoPrimary, subject, "has no primary", cause, next))
}

/// The name leads only to the primary, so its ready standbys help no client. A hung server can keep its claim.
fn unready_primary(state: &State, worker: &Deployment) -> Option<Symptom> {
    let primary = state.primary_of(worker).filter(|primary| primary.goal == Goal::Run)?;
    primary.health.as_deref().filter(|health| !health.ready && !health.failing.is_empty())?;
    state.wanted_slots(worker).into_iter().find(|slot| state.is_served(worker, *slot))?;
    let subject = Subject::of(worker);
    let cause = format!("{} keeps the role, but fails its readiness check", member(state, primary));
    let next = format!(
        "ring deployment health-checks {subject}; if it hangs: ring deployment restart {subject} --slot {}",
        primary.slot
    );
    Some(Symptom::new(ProblemKind::NoPrimary, subject, "has no working primary", cause, next))
}

fn two_primaries(state: &State, worker: &Deployment, now: Timestamp) -> Option<Symptom> {
    let primary = state.primary_of(worker)?;
    let second = state.claimants(worker).find(|other| other.id != primary.id && state.is_reachable(other))?;
    // The claim on a node that has just returned is as old as its last report.
    let returned = [primary, second].map(|instance| state.node(instance.node).map(|node| node.status_since));
    let since = returned.into_iter().chain([primary.primary_since, second.primary_since]).max().flatten()?;
    (since + OVERLAP <= now).then(|| {
        let subject = Subject::of(worker);
        let cause = format!("its name leads to {}, but {} passes the check too", member(state, primary), member(state, second));
        let next = format!("stop the one with the older data, probably with: ring stop {subject} --slot {}", second.slot);
        Symptom { since: Some(since), ..Symptom::new(ProblemKind::TwoPrimaries, subject, "has two primaries", cause, next) }
    })
}

/// A forgotten member leaves the others without a reserve.
fn of_stopped_slots(state: &State, worker: &Deployment) -> Option<Symptom> {
    let (subject, cause) = (Subject::of(worker), stopped_slots(state, worker)?);
    let next = format!("ring start {subject}");
    let found = Symptom::new(ProblemKind::WorkerDegraded, subject, "lacks a replica", cause, next);
    Some(Symptom { part: "stopped slots".to_owned(), ..found })
}
