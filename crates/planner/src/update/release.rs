//! Decides which members of a release have finished, and when a release has failed.

use ring_state::{Cause, Deployment, EndRelease, Phase, Release, ReleaseCommand, ReleaseMember, State};
use ring_types::{DeploymentId, DeploymentStatus, InstanceState, Kind, ReleaseStatus, Span, Timestamp};

use crate::deployment::dependencies;
use crate::{IdSource, PlanTime, update};

/// The progress of one member.
enum Progress {
    Waiting,
    Finished(DeploymentId),
    Failed(String),
    /// A dependency has failed. Its own failure explains more, if it is a member too.
    Blocked(String),
    /// A user has changed the member outside the release. A rollback would undo this change, so none follows.
    Withdrawn(ReleaseStatus, String),
}

/// Returns at most one command for each progressing release. The state machine skips a command that is outdated or repeated.
pub fn plan_releases(state: &State, when: PlanTime, ids: &mut dyn IdSource) -> Vec<ReleaseCommand> {
    let progressing = state.releases().filter(|release| release.is_progressing());
    progressing.filter_map(|release| plan_release(state, release, when, ids)).collect()
}

fn plan_release(state: &State, release: &Release, when: PlanTime, ids: &mut dyn IdSource) -> Option<ReleaseCommand> {
    let mut finished = Vec::new();
    let (mut failure, mut blocked, mut overdue) = (None, None, None);
    let end = |status, message, id_seed| ReleaseCommand::End(EndRelease { release: release.key(), status, message, id_seed });
    for member in &release.members {
        let Some(id) = member.deployment else { continue };
        match progress(state, release, member, id, when) {
            Progress::Withdrawn(status, message) => return Some(end(status, message, None)),
            Progress::Failed(message) => failure = failure.or(Some(message)),
            Progress::Blocked(message) => blocked = blocked.or(Some(message)),
            _ if member.finished => {}
            Progress::Finished(id) => finished.push(id),
            Progress::Waiting => overdue = overdue.or_else(|| overdue_message(state, release, state.deployment(id)?, when)),
        }
    }
    // A finished member restarts the deadline of the others, which may have waited for it.
    let advances = !finished.is_empty() || release.members.iter().all(|member| member.finished);
    match failure.or(blocked).or(overdue.filter(|_| !advances)) {
        Some(message) => Some(end(ReleaseStatus::Failed, message, Some(ids.deployment()))),
        None => advances.then(|| ReleaseCommand::Advance { release: release.key(), finished }),
    }
}

fn progress(state: &State, release: &Release, member: &ReleaseMember, id: DeploymentId, when: PlanTime) -> Progress {
    let (kind, name) = (member.spec.kind, &member.spec.name);
    let Some(deployment) = state.deployment(id).filter(|d| !d.deleting) else {
        // A completed job may be deleted, and a finished worker may be replaced.
        return if member.finished { Progress::Finished(id) } else { withdrawn(state, release, member) };
    };
    if deployment.status == DeploymentStatus::Completed || deployment.schedule.is_some() {
        return if deployment.is_rolling_out() { Progress::Waiting } else { Progress::Finished(id) };
    }
    if deployment.stopped {
        let message = format!("a user stopped {kind} '{name}'");
        return if member.finished { Progress::Finished(id) } else { Progress::Withdrawn(ReleaseStatus::Failed, message) };
    }
    if !member.finished && member.spec.wanted() > 0 && deployment.spec.wanted() == 0 && deployment.spec.autoscale.is_none() {
        return Progress::Withdrawn(ReleaseStatus::Failed, format!("a user scaled {kind} '{name}' to zero before it was ready"));
    }
    if member.finished && !state.is_final(deployment) {
        return Progress::Finished(id);
    }
    let verdict = deployment.verdict().map(|verdict| (verdict.phase, verdict.cause));
    match verdict.unwrap_or_else(|| (unjudged_phase(state, release, deployment, when), None)) {
        (Phase::Done, _) => Progress::Finished(id),
        (Phase::Failed, Some(Cause::DependencyFailed)) => Progress::Blocked(failure_message(release, deployment)),
        (Phase::Failed, _) => Progress::Failed(failure_message(release, deployment)),
        (Phase::Progressing | Phase::NeedsUser, _) => Progress::Waiting,
    }
}

fn withdrawn(state: &State, release: &Release, member: &ReleaseMember) -> Progress {
    let (kind, name) = (member.spec.kind, &member.spec.name);
    if state.deployment_named(&release.namespace, name).is_some_and(|current| current.created_at > release.created_at) {
        Progress::Withdrawn(ReleaseStatus::Superseded, format!("a request outside the release replaced {kind} '{name}'"))
    } else {
        Progress::Withdrawn(ReleaseStatus::Failed, format!("a user deleted {kind} '{name}', or cancelled its update"))
    }
}

/// The phase of a member in a cluster that stores no verdicts yet.
fn unjudged_phase(state: &State, release: &Release, member: &Deployment, when: PlanTime) -> Phase {
    if state.is_final(member) || member.status == DeploymentStatus::InsufficientResources {
        return Phase::Failed;
    }
    let was_updated = member.rollout.is_some() && member.created_at >= release.created_at;
    let is_ready = || was_updated || update::progress(state, member, when).ready >= member.desired_replicas();
    let runs = member.spec.kind == Kind::Worker && !member.is_rolling_out() && member.status == DeploymentStatus::Running;
    if runs && is_ready() { Phase::Done } else { Phase::Progressing }
}

fn failure_message(release: &Release, deployment: &Deployment) -> String {
    let spec = &deployment.spec;
    let text = with_cause(format!("{} '{}' failed", spec.kind, spec.name), deployment);
    if spec.kind == Kind::Job && deployment.created_at < release.created_at {
        let (namespace, name) = (&spec.namespace, &spec.name);
        return format!("{text}; an unchanged job keeps its result, so run `ring deployment rerun {namespace}/{name}` first");
    }
    text
}

/// Describes a member that has exceeded its deadline. An update has its own deadline, and ends with its own failure.
fn overdue_message(state: &State, release: &Release, deployment: &Deployment, when: PlanTime) -> Option<String> {
    if deployment.is_rolling_out() || when.now < when.leading_since + when.waits.new_leader {
        return None;
    }
    let spec = &deployment.spec;
    let deadline = spec.update.and_then(|update| update.deadline).unwrap_or(release.deadline);
    let start_period = spec.health_checks.iter().map(|check| check.start_period).max().unwrap_or(Span::ZERO);
    // The time of the jobs must not count after the first instance either.
    let delayed = dependencies::delayed_until(state, &Deployment { released: false, ..deployment.clone() }, when.now);
    let starts = [
        Some(release.progress_at),
        deployment.rollout.map(|rollout| rollout.progress_at),
        delayed,
        state.delayed_by_job(deployment, when.now),
        last_run(state, deployment, when.now),
    ];
    let start = starts.into_iter().flatten().max()?;
    (start + deadline + start_period <= when.now).then(|| {
        let goal = if spec.kind == Kind::Job { "start" } else { "become ready" };
        with_cause(format!("{} '{}' did not {goal} within {deadline}", spec.kind, spec.name), deployment)
    })
}

/// The last time at which a process of a job ran. Only the `timeout` of the job limits the time of a process.
fn last_run(state: &State, job: &Deployment, now: Timestamp) -> Option<Timestamp> {
    let started = state.instances_of(job.id).filter(|i| job.spec.kind == Kind::Job && i.state >= InstanceState::Running);
    let ends = started.filter_map(|instance| match instance.exit.as_deref() {
        Some(exit) => instance.running_since.or(exit.started_at).map(|_| exit.finished_at),
        None => instance.state.is_live().then_some(now),
    });
    ends.max()
}

fn with_cause(text: String, deployment: &Deployment) -> String {
    if deployment.message.is_empty() { text } else { format!("{text}: {}", deployment.message) }
}
