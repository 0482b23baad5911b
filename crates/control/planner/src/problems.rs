//! Finds the problems of workloads in a state, and decides when any problem begins, is announced and ends.

mod alert;
mod jobs;
mod members;
mod routes;
mod tracker;
mod workers;

use std::sync::Arc;

use ring_state::{Release, State, Subject, Symptom, limits};
use ring_types::{Kind, ProblemKind, ReleaseStatus, Span, SubjectKind, Timestamp, counted};

pub use self::routes::{RouteWatch, broken_routes};
pub use self::tracker::Tracker;

/// A failed job, update or release counts for this time, unless a user replaces it.
const FAILURE_AGE: Span = Span::seconds(24 * 3600);

/// The unit of all delays. Only tests use another one than a minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace(pub Span);

impl Default for Pace {
    fn default() -> Self {
        Self(Span::seconds(60))
    }
}

impl Pace {
    pub const fn minutes(self, minutes: u64) -> Span {
        Span(self.0.0 * minutes)
    }

    pub const fn seconds(self, seconds: u64) -> Span {
        Span(self.0.0 * seconds / 60)
    }
}

/// The symptoms of all deployments and releases.
pub fn of_workloads(state: &State, now: Timestamp, pace: Pace) -> Vec<Symptom> {
    let crashes = workers::recent_crashes(state, now, pace);
    let mut found = failed_releases(state, now);
    for deployment in state.deployments().filter(|one| !one.deleting && !one.stopped && !state.is_held_for_drill(one)) {
        found.extend(match deployment.spec.kind {
            Kind::Worker => workers::symptom(state, deployment, &crashes, now, pace),
            Kind::Job => jobs::symptom(state, deployment, now),
        });
        found.extend(members::symptoms(state, deployment, now));
    }
    found
}

/// The automatic rollback must not hide the failure, so the newest release of a user counts.
fn failed_releases(state: &State, now: Timestamp) -> Vec<Symptom> {
    let is_by_user = |release: &&Arc<Release>| !release.author.is_empty() || release.rollback_to.is_none();
    let is_current = |release: &&Arc<Release>| {
        let newest = || state.releases_named(&release.namespace, &release.name).filter(is_by_user).map(|one| one.number).max();
        release.status == ReleaseStatus::Failed
            && now < release.ended_at.unwrap_or(release.created_at) + FAILURE_AGE
            && newest() == Some(release.number)
    };
    let symptom = |release: &Arc<Release>| {
        let Release { namespace, name, number, .. } = &**release;
        let newest = state.newest_release(namespace, name).filter(|newest| newest.status == ReleaseStatus::Succeeded);
        let restored = newest.and_then(|newest| newest.rollback_to).map(|to| format!(", and ring has restored number {to}"));
        let summary = format!("number {number} has failed{}", restored.unwrap_or_default());
        let (subject, next) = (
            Subject::namespaced(SubjectKind::Release, namespace, name),
            format!("ring release inspect {namespace}/{name} {number}"),
        );
        let plain = Symptom::new(ProblemKind::ReleaseFailed, subject, summary, &release.message, next);
        Symptom { part: number.to_string(), since: release.ended_at, quotes_output: true, ..plain }
    };
    state.releases().filter(is_current).map(symptom).collect()
}

/// Sorts by urgency, and replaces the symptoms above the limit by their number.
pub fn ranked(mut symptoms: Vec<Symptom>) -> Vec<Symptom> {
    symptoms.sort_by_cached_key(|one| (!one.kind.is_critical(), one.is_covered, one.kind.alert_after().is_none(), one.key()));
    let mut keys = std::collections::BTreeSet::new();
    symptoms.retain(|one| keys.insert(one.key()));
    if symptoms.len() > limits::PROBLEMS {
        let rest = symptoms.split_off(limits::PROBLEMS);
        let summary = format!("has {}", counted(rest.len(), "further problem"));
        let plain = Symptom::new(ProblemKind::TooMany, Subject::CLUSTER, summary, "", "ring status -n NAMESPACE");
        symptoms.push(Symptom { is_covered: rest.iter().all(|one| one.is_covered || one.kind.alert_after().is_none()), ..plain });
    }
    symptoms
}

/// The last release in the namespace of a subject before its problem began.
pub fn release_before<'a>(state: &'a State, subject: &'a Subject, since: Timestamp) -> Option<&'a Arc<Release>> {
    let namespace = subject.namespace.as_ref().filter(|_| subject.kind != SubjectKind::Release)?;
    state.releases_in(namespace).filter(|release| release.created_at <= since).max_by_key(|release| release.created_at)
}
