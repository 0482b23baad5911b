//! The texts of alerts.

use ring_state::{Deployment, MemberState, Phase, Problem, State, Subject, Symptom, rounded};
use ring_types::{Kind, Name, ProblemKind, ReleaseStatus, SubjectKind, Timestamp};

use super::{FAILURE_AGE, release_before};

pub(super) fn opened(state: &State, symptom: &Symptom, since: Timestamp) -> String {
    let Symptom { kind, subject, summary, cause, next_step, .. } = symptom;
    let label = if kind.is_critical() { "DOWN" } else { "WARN" };
    let head = format!("{label} {subject} {summary}, since {}", since.whole_seconds());
    // A line break in a cause could imitate a second alert.
    let cause = match cause.split_whitespace().collect::<Vec<_>>().join(" ") {
        cause if cause.is_empty() => None,
        _ if symptom.quotes_output => Some(format!("{}; `ring status` has the details", cause_without_output(*kind))),
        cause => Some(cause),
    };
    // A host that is down is a more likely cause than the last release.
    let has_lost_host = state.nodes().any(|node| node.status.is_down());
    let release = release_before(state, subject, since).filter(|_| !has_lost_host).map(|release| {
        format!("release {} of '{}' started {} earlier", release.number, release.name, rounded(since.since(release.created_at)))
    });
    let lines = [Some(head), cause.map(|cause| format!("cause: {cause}")), release, Some(format!("next: {next_step}"))];
    lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// The output of a program can contain a secret, so a chat gets only the kind of the cause.
const fn cause_without_output(kind: ProblemKind) -> &'static str {
    match kind {
        ProblemKind::WorkerDown | ProblemKind::WorkerDegraded | ProblemKind::RouteErrors => "a health check does not pass",
        ProblemKind::BackupFailed => "the dump or its upload has failed",
        ProblemKind::ReleaseFailed | ProblemKind::UpdateFailed => "a job has failed, or a new version has not become ready",
        _ => "the program has reported an error",
    }
}

/// Says OK only if the subject works. Empty for a failure that has only become old.
pub(super) fn resolved(state: &State, problem: &Problem, ended_at: Timestamp) -> String {
    let Symptom { kind, subject, summary, .. } = &problem.symptom;
    let lasted = rounded(ended_at.since(problem.since));
    let names = subject.namespace.as_ref().zip(Name::new(&subject.name).ok());
    let is_repaired = match (kind, &names) {
        (ProblemKind::ReleaseFailed, Some((namespace, name))) => state
            .newest_release(namespace, name)
            .is_some_and(|newest| newest.status == ReleaseStatus::Succeeded && !newest.author.is_empty()),
        (ProblemKind::UpdateFailed, Some((namespace, name))) => state
            .deployment_named(namespace, name)
            .is_some_and(|current| current.is_in_phase(Phase::Done) && current.created_at > problem.since),
        _ => true,
    };
    if !is_repaired && ended_at >= problem.since + FAILURE_AGE {
        String::new()
    } else if is_gone(state, subject, names.as_ref()) {
        format!("ENDED {subject} was stopped or removed after {lasted}; the problem was: {subject} {summary}")
    } else if !is_repaired {
        format!("ENDED {subject} was changed again after {lasted}; the problem was: {subject} {summary}")
    } else {
        format!("OK {subject} has recovered after {lasted}; the problem was: {subject} {summary}")
    }
}

fn is_gone(state: &State, subject: &Subject, names: Option<&(&Name, Name)>) -> bool {
    match (subject.kind, names) {
        (SubjectKind::Deployment, Some((namespace, name))) => {
            let is_idle = |one: &Deployment| one.spec.kind == Kind::Worker && one.desired_replicas() == 0;
            state.deployment_named(namespace, name).is_none_or(|one| one.stopped || one.deleting || is_idle(one))
        }
        (SubjectKind::Volume, Some((namespace, name))) => state.volume_named(namespace, name).is_none(),
        (SubjectKind::Route, _) => !state.route_list().iter().any(|route| route.name == subject.name && route.ready > 0),
        (SubjectKind::Node, _) => state.nodes().all(|node| node.name.as_str() != subject.name),
        (SubjectKind::Certificate, _) => state.tls_hosts().iter().all(|one| one.host != subject.name),
        (SubjectKind::ControlNode, _) => {
            state.members().all(|one| one.name.as_str() != subject.name || one.state == MemberState::Removed)
        }
        (SubjectKind::BackupTarget, _) => state.backup_targets().all(|one| one.name.as_str() != subject.name),
        (SubjectKind::Webhook, _) => state.webhooks().all(|one| !one.id.to_string().starts_with(&subject.name)),
        _ => false,
    }
}
