//! Finds the failure of a release after its success: a changed worker, a route, or a step that was still running.

use std::sync::Arc;

use ring_state::{Cause, Deployment, EndRelease, Phase, Release, ReleaseCommand, ReleaseMember, State, routes_of};
use ring_types::traffic::Comparison;
use ring_types::{CanaryPolicy, Condition, Kind, ReleaseStatus, Span, Specification, Timestamp};

use super::canary::has_too_many_errors;
use super::release::{fail, with_cause};
use crate::{IdSource, PlanTime};

/// A worker that ends with an error within this time was a step of its release. A later end is the crash of a server.
const STEP_TIME: Span = Span::seconds(24 * 3600);

pub(super) fn watch_release(state: &State, release: &Release, when: PlanTime, ids: &mut dyn IdSource) -> Option<ReleaseCommand> {
    let succeeded_at = release.ended_at.filter(|_| release.status == ReleaseStatus::Succeeded)?;
    let is_watched = release.watched_until().is_some_and(|until| when.now < until);
    if !(is_watched || when.now < succeeded_at + STEP_TIME) || !is_newest(state, release) {
        return None;
    }
    if is_watched && let Some(failed) = failed_under_watch(state, release, succeeded_at) {
        let text = format!("worker '{}' failed within {} after the success", failed.spec.name, release.watch);
        return Some(fail(release, (&failed.spec.name, with_cause(text, failed)), ids));
    }
    let step = failed_step(state, release, when.now)?;
    Some(ReleaseCommand::End(EndRelease {
        release: release.key(),
        status: ReleaseStatus::Failed,
        message: with_cause(format!("worker '{}' failed after the success", step.spec.name), step),
        // The new version can have served for hours, so no rollback follows.
        id_seed: None,
        member: Some(step.spec.name.clone()),
        accepts_losses: false,
    }))
}

fn is_newest(state: &State, release: &Release) -> bool {
    state.newest_release(&release.namespace, &release.name).is_some_and(|newest| newest.number == release.number)
}

fn failed_step<'s>(state: &'s State, release: &Release, now: Timestamp) -> Option<&'s Arc<Deployment>> {
    let steps = release.members.iter().filter(|member| member.spec.may_be_step() && !member.completed);
    steps.filter_map(|member| state.deployment(member.deployment?)).find(|step| {
        let verdict = step.verdict();
        let has_failed = verdict.phase == Phase::Failed && matches!(verdict.cause, Some(Cause::Exited | Cause::Crashing));
        has_failed && state.instances_of(step.id).any(|instance| now < instance.created_at + STEP_TIME)
    })
}

/// A finished worker that has failed since then. Only new versions count, because a rollback changes no others.
pub(super) fn failed_under_watch<'s>(state: &'s State, release: &'s Release, since: Timestamp) -> Option<&'s Arc<Deployment>> {
    let target = state.success_before(release).filter(|_| release.watch > Span::ZERO)?;
    let is_new = |one: &ReleaseMember| target.member(&one.spec.name).is_none_or(|old| old.deployment != one.deployment);
    let mut watched = release.members.iter().filter(|one| one.finished && one.spec.kind == Kind::Worker && is_new(one));
    watched.find_map(|member| {
        // A restart gives the member another id. Any other version is the decision of a user, which a rollback would undo.
        let is_member = |one: &Deployment| {
            Some(one.id) == member.deployment
                || Specification { replicas: member.spec.replicas, ..Specification::clone(&one.spec) }
                    .is_same_apart_from_origins(&member.spec)
        };
        state.deployment_named(&release.namespace, &member.spec.name).filter(|current| is_member(current))?;
        let mut versions = state.deployments_named(&release.namespace, &member.spec.name);
        versions.find(|one| !one.deleting && is_member(one) && has_failed_since(state, one, since))
    })
}

fn has_failed_since(state: &State, worker: &Deployment, since: Timestamp) -> bool {
    let verdict = worker.verdict();
    // The cause stays `crashing` for each later start, if the worker has crashed once before its success.
    let has_restarted = || state.instances_of(worker.id).any(|one| one.restarts > 0 && one.created_at > since);
    match verdict.cause {
        Some(Cause::Crashing) => {
            verdict.phase == Phase::Failed || worker.conditions.contains(&Condition::BackingOff) || has_restarted()
        }
        Some(Cause::Unhealthy | Cause::Exited) => true,
        _ => false,
    }
}

/// The names of the routes whose errors can fail the newest release, each with its member.
pub fn watched_routes<'r>(state: &State, release: &'r Release) -> Vec<(String, &'r ReleaseMember)> {
    if release.watch == Span::ZERO || !is_newest(state, release) || state.success_before(release).is_none() {
        return Vec::new();
    }
    let of_member = |member: &'r ReleaseMember| {
        routes_of(&member.spec).filter(|route| route.redirect.is_none()).map(move |route| (route.key().to_string(), member))
    };
    release.members.iter().flat_map(of_member).collect()
}

/// Fails a release if one of its routes has more errors than before it, by the rule of canaries. `compare` gives the counts of a
/// route since the success as those of the canary.
pub fn judge_routes(
    state: &State,
    release: &Release,
    compare: impl Fn(&str) -> Comparison,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Option<ReleaseCommand> {
    let is_last_check = release.watched_until()? <= now;
    // The errors can follow from a user who has stopped a member, and a rollback would undo that decision.
    let is_withdrawn = |member: &ReleaseMember| {
        let current = state.deployment_named(&release.namespace, &member.spec.name);
        current.is_none_or(|one| one.stopped || (one.desired_replicas() == 0 && member.spec.wanted() > 0))
    };
    if release.members.iter().any(|member| member.spec.kind == Kind::Worker && !member.completed && is_withdrawn(member)) {
        return None;
    }
    let (route, member, counts) = watched_routes(state, release).into_iter().find_map(|(route, member)| {
        let limit = member.spec.update.and_then(|update| update.canary).unwrap_or(CanaryPolicy::default()).max_error_rate;
        let counts = compare(&route);
        (member.spec.wanted() > 0 && has_too_many_errors(counts, limit, is_last_check)).then_some((route, member, counts))
    })?;
    let Comparison { canary: new, previous } = counts;
    let message = format!(
        "route {route} of worker '{}' failed {} of {} requests within {} after the success, and {} of {} before the release",
        member.spec.name, new.errors, new.requests, release.watch, previous.errors, previous.requests
    );
    Some(fail(release, (&member.spec.name, message), ids))
}
