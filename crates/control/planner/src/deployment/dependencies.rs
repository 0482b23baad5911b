//! Checks the dependencies of a deployment before each start that a user causes.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{Cause, Deployment, EventKind, Instance, Phase, State, Strategy, may_run};
use ring_types::{DependencySpec, DeploymentStatus, ExitStatus, Goal, Kind, Name, Prerequisite, Reason, RestartOn, Timestamp};

use crate::messages;
use crate::update::handover;
use crate::worker::is_settled;

/// A dependency that is not fulfilled, with a message for users. The most severe variant is the last.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnmetDependency {
    /// Earlier jobs of the same schedule or concurrency group have to end first.
    Queued(String),
    /// The cluster is a drill, and no user has started the deployment.
    Drill(String),
    /// A later copy has replaced a volume.
    Outdated(String),
    /// The dependency can still complete or become ready.
    Waiting(String),
    /// The new version of the dependency is a canary that waits for a user.
    Unpromoted(String),
    /// No deployment has this name.
    Missing(String),
    /// The dependency has failed, but a node that joins or returns can change that. Or it lacks a dependency itself.
    Blocked(String),
    /// The dependency needs a correction by a user.
    Failed(String),
}

impl UnmetDependency {
    /// Returns the reason and the message for the status of the deployment.
    pub(crate) fn reason_and_message(&self) -> (Reason, &str) {
        match self {
            Self::Queued(message) => (Reason::Queued, message),
            Self::Drill(message) => (Reason::Drill, message),
            Self::Outdated(message) => (Reason::VolumeOutdated, message),
            Self::Waiting(message) | Self::Unpromoted(message) => (Reason::DependencyWaiting, message),
            Self::Missing(message) => (Reason::DependencyMissing, message),
            Self::Blocked(message) | Self::Failed(message) => (Reason::DependencyFailed, message),
        }
    }
}

/// Returns the most severe unfulfilled dependency. Dependencies do not matter after the start, so a worker keeps running
/// when its database stops.
pub(crate) fn find_unmet(state: &State, deployment: &Deployment) -> Option<UnmetDependency> {
    if deployment.released {
        return None;
    }
    let spec = &deployment.spec;
    let counted = spec.depends_on.iter().filter(|one| !deployment.membership.skipped_dependencies.contains(&one.deployment));
    counted.filter_map(|dependency| check_dependency(state, deployment, dependency)).max()
}

/// Returns until when jobs and updates have delayed the first instance, also through other deployments. This is `now` while
/// such a job or update runs.
///
/// A job that cannot start counts only with its creation, because an update would otherwise wait for it forever.
pub(crate) fn delayed_until(state: &State, deployment: &Deployment, now: Timestamp) -> Option<Timestamp> {
    if deployment.released {
        return None;
    }
    let waits = find_unmet(state, deployment).is_some();
    let (mut open, mut seen, mut latest) = (vec![deployment], BTreeSet::from([deployment.id]), None);
    while let Some(next) = open.pop() {
        let names = next.spec.depends_on.iter().filter_map(|dependency| Name::new(&dependency.deployment).ok());
        for found in names.filter_map(|name| state.deployment_named(&next.spec.namespace, &name)) {
            if !seen.insert(found.id) {
                continue;
            }
            open.push(found);
            let has_started = || state.instances_of(found.id).any(|instance| instance.running_since.is_some());
            let until = match found.spec.kind {
                Kind::Worker if found.is_finished_worker() => Some(found.updated_at),
                Kind::Worker if waits && (is_interrupted(found) || (awaits_end(next, found) && is_ending(state, found))) => {
                    Some(now)
                }
                Kind::Worker if waits && found.is_rolling_out() && awaits(next, found, Prerequisite::Deployed) => Some(now),
                Kind::Worker => {
                    let ends_update = |kind| matches!(kind, EventKind::RolloutCompleted | EventKind::RolloutFailed);
                    state.events(found.id).rfind(|event| ends_update(event.kind)).map(|event| event.at)
                }
                Kind::Job if found.is_finished_job() => Some(found.updated_at),
                Kind::Job if waits && has_started() => Some(now),
                Kind::Job => Some(found.created_at),
            };
            latest = until.max(latest).max(state.delayed_by_job(found, now).filter(|_| waits));
        }
    }
    latest
}

/// Returns true if the dependent needs the completion of a worker that can complete.
fn awaits_end(dependent: &Deployment, worker: &Deployment) -> bool {
    worker.spec.restart_on != RestartOn::Always && awaits(dependent, worker, Prerequisite::Completed)
}

fn awaits(dependent: &Deployment, worker: &Deployment, condition: Prerequisite) -> bool {
    let mut named = dependent.spec.depends_on.iter().filter(|one| one.deployment == worker.spec.name.as_str());
    named.any(|one| required_condition(one, worker) == condition)
}

/// A restart for a dependency has no use while instances of its old version still accept connections.
fn required_condition(dependency: &DependencySpec, found: &Deployment) -> Prerequisite {
    if dependency.restart && found.is_rolling_out() { Prerequisite::Deployed } else { dependency.condition }
}

/// Returns true while a worker runs without a crash, and until its status shows the completion.
fn is_ending(state: &State, worker: &Deployment) -> bool {
    (worker.restart_count == 0 && state.has_running_instance(worker)) || state.has_completed(worker)
}

/// Returns true if an update is about to stop all instances that serve now. A migration would lose its database halfway.
fn is_interrupted(worker: &Deployment) -> bool {
    worker.is_rolling_out() && !worker.keeps_parent() && (worker.has_strategy(Strategy::AtOnce) || worker.desired_replicas() <= 1)
}

fn check_dependency(state: &State, dependent: &Deployment, dependency: &DependencySpec) -> Option<UnmetDependency> {
    let (namespace, name) = (&dependent.spec.namespace, &dependency.deployment);
    let found = Name::new(name).ok().and_then(|name| state.deployment_named(namespace, &name));
    let Some(found) = found else { return Some(UnmetDependency::Missing(messages::no_such_dependency(namespace, name))) };
    let found = state.parent_of(found).filter(|_| handover::follows(state, found, dependent)).unwrap_or(found);
    // After a failed update, the old version is complete again. It must not pass a test that was meant for the new one.
    let is_failed_update = |d: &&Arc<Deployment>| d.parent == Some(found.id) && d.has_failed_rollout() && !d.deleting;
    let failed_update = state.deployments_named(namespace, &found.spec.name).find(is_failed_update);
    let found = failed_update.filter(|_| dependency.condition == Prerequisite::Deployed).unwrap_or(found);
    let condition = required_condition(dependency, found);
    if is_met(state, found, condition) {
        return None;
    }
    if found.stopped && found.spec.kind == Kind::Worker && condition != Prerequisite::Deployed {
        return Some(UnmetDependency::Blocked(messages::dependency_stopped(&found.spec)));
    }
    if found.spec.kind == Kind::Worker
        && found.spec.restart_on == RestartOn::Always
        && dependency.condition == Prerequisite::Completed
    {
        return Some(UnmetDependency::Failed(messages::never_completes(name)));
    }
    if found.spec.is_template() {
        return Some(UnmetDependency::Failed(messages::dependency_is_scheduled(name)));
    }
    if dependency.condition == Prerequisite::Running && ended_unready(state, found) {
        return Some(UnmetDependency::Failed(messages::ended_unready(name)));
    }
    let too_large = found.status == DeploymentStatus::InsufficientResources;
    let cannot_start = found.verdict().cause.is_some_and(Cause::is_permanent_start_failure);
    let is_finished = too_large || cannot_start || (found.status.is_final() && found.status != DeploymentStatus::Completed);
    let stuck = found.status == DeploymentStatus::Pending
        && matches!(found.reason, Some(Reason::DependencyFailed | Reason::DependencyMissing));
    let may_recover =
        too_large || (found.spec.kind == Kind::Job && found.exit.as_ref().is_some_and(ExitStatus::may_be_corrected));
    let has_failed = found.is_in_phase(Phase::Failed);
    let is_unpromoted = found.verdict().cause == Some(Cause::Promotion);
    Some(match condition {
        condition if is_finished && may_recover => UnmetDependency::Blocked(messages::dependency_failed(found, condition)),
        condition if is_finished => UnmetDependency::Failed(messages::dependency_failed(found, condition)),
        _ if stuck && has_failed => UnmetDependency::Failed(messages::dependency_blocked(found)),
        _ if stuck => UnmetDependency::Blocked(messages::dependency_blocked(found)),
        condition @ Prerequisite::Deployed if has_failed => {
            UnmetDependency::Failed(messages::dependency_failed(found, condition))
        }
        // A canary has its old version for all other conditions.
        condition if is_unpromoted && (condition == Prerequisite::Deployed || !found.is_canary()) => {
            UnmetDependency::Unpromoted(messages::waits_for(name, condition))
        }
        condition => UnmetDependency::Waiting(messages::waits_for(name, condition)),
    })
}

/// Returns true for a completed worker whose readiness checks did not pass before its exit.
fn ended_unready(state: &State, found: &Deployment) -> bool {
    let was_ready = |i: &Instance| i.completes_slot(&found.spec) && i.health.as_deref().is_some_and(|health| health.ready);
    let is_completed = found.spec.kind == Kind::Worker && found.status == DeploymentStatus::Completed;
    is_completed && found.spec.is_gated() && !state.instances_of(found.id).any(|i| was_ready(i))
}

fn is_met(state: &State, found: &Deployment, condition: Prerequisite) -> bool {
    let completed = found.status == DeploymentStatus::Completed;
    let mut records = state.deployments_named(&found.spec.namespace, &found.spec.name).filter(|d| !d.deleting);
    match condition {
        Prerequisite::Completed => completed,
        Prerequisite::Deployed => {
            let mut others = state.deployments_named(&found.spec.namespace, &found.spec.name).filter(|d| d.id != found.id);
            let is_done = found.is_in_phase(Phase::Done) && !found.spec.is_template() && found.desired_replicas() > 0;
            let is_done = is_done || (completed && !found.is_rolling_out());
            is_done && !others.any(|other| state.instances_of(other.id).any(|instance| may_run(instance)))
        }
        // The process can have ended again.
        Prerequisite::Started => {
            let has_started = |i: &Instance| i.goal == Goal::Run && i.started_at.or(i.running_since).is_some();
            let stays = |d: &Deployment| d.id == found.id || !(d.has_failed_rollout() || is_interrupted(found));
            completed || records.any(|d| stays(d) && state.instances_of(d.id).any(|i| has_started(i)))
        }
        Prerequisite::Running if is_interrupted(found) => false,
        // The name leads nowhere without a primary, however many standbys are ready.
        Prerequisite::Running if state.follows_primary(found) && state.primary_of(found).is_none() => false,
        // During other rollouts, a ready instance of either version is enough.
        Prerequisite::Running => {
            let stays = |d: &Deployment, i: &Instance| d.status == DeploymentStatus::Running || is_settled(i, state.clock());
            let ready = |d: &Deployment, i: &Instance| i.goal == Goal::Run && i.is_ready(&d.spec) && stays(d, i);
            (completed && !ended_unready(state, found)) || records.any(|d| state.instances_of(d.id).any(|i| ready(d, i)))
        }
    }
}
