//! Decides which members of a release have finished, and when a release has failed.

use std::sync::Arc;

use ring_state::{Cause, Deployment, EndRelease, Phase, Release, ReleaseCommand, ReleaseMember, State};
use ring_types::{DeploymentId, DeploymentStatus, InstanceState, Kind, Name, ReleaseStatus, Span, Timestamp};

use super::watch::{failed_under_watch, watch_release};
use crate::deployment::dependencies;
use crate::{IdSource, PlanTime};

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

/// Returns at most one command for each progressing or watched release. The state machine skips a command that is outdated or repeated.
pub fn plan_releases(state: &State, when: PlanTime, ids: &mut dyn IdSource) -> Vec<ReleaseCommand> {
    let plan = |release: &Arc<Release>| {
        if release.is_progressing() { plan_release(state, release, when, ids) } else { watch_release(state, release, when, ids) }
    };
    state.releases().filter_map(plan).collect()
}

/// The command for a failure, which may start the rollback.
pub(super) fn fail(release: &Release, (member, message): (&Name, String), ids: &mut dyn IdSource) -> ReleaseCommand {
    let member = Some(member.clone());
    let id_seed = Some(ids.deployment());
    ReleaseCommand::End(EndRelease {
        release: release.key(),
        status: ReleaseStatus::Failed,
        message,
        id_seed,
        member,
        accepts_losses: false,
    })
}

fn plan_release(state: &State, release: &Release, when: PlanTime, ids: &mut dyn IdSource) -> Option<ReleaseCommand> {
    let mut finished = Vec::new();
    let (mut failure, mut blocked, mut overdue) = (None, None, None);
    for member in &release.members {
        let Some(id) = member.deployment else { continue };
        let name = &member.spec.name;
        match progress(state, release, member, id) {
            Progress::Withdrawn(status, message) => {
                return Some(ReleaseCommand::End(EndRelease {
                    release: release.key(),
                    status,
                    message,
                    id_seed: None,
                    member: None,
                    accepts_losses: false,
                }));
            }
            Progress::Failed(message) => failure = failure.or(Some((name, message))),
            Progress::Blocked(message) => blocked = blocked.or(Some((name, message))),
            _ if member.finished => {}
            Progress::Finished(id) => finished.push(id),
            Progress::Waiting => {
                overdue = overdue.or_else(|| Some((name, overdue_message(state, release, state.deployment(id)?, when)?)));
            }
        }
    }
    let crashed = failed_under_watch(state, release, release.progress_at).map(|worker| {
        (&worker.spec.name, with_cause(format!("worker '{}' failed after it was ready", worker.spec.name), worker))
    });
    let is_complete = release.members.iter().all(|member| member.finished);
    let relapsed = state.relapsed_member(release).filter(|_| is_complete);
    let overdue =
        overdue.or_else(|| relapsed.and_then(|one| Some((&one.spec.name, overdue_message(state, release, one, when)?))));
    // A finished member restarts the deadline of the others, which may have waited for it.
    let advances = !finished.is_empty() || (is_complete && relapsed.is_none());
    match failure.or(crashed).or(blocked).or(overdue.filter(|_| !advances)) {
        Some(cause) => Some(fail(release, cause, ids)),
        None => advances.then(|| ReleaseCommand::Advance { release: release.key(), finished }),
    }
}

fn progress(state: &State, release: &Release, member: &ReleaseMember, id: DeploymentId) -> Progress {
    let (kind, name) = (member.spec.kind, &member.spec.name);
    let Some(deployment) = state.deployment(id).filter(|d| !d.deleting) else {
        // A completed job may be deleted, and a finished worker may be replaced.
        return if member.finished { Progress::Finished(id) } else { withdrawn(state, release, member) };
    };
    if deployment.status == DeploymentStatus::Completed || deployment.spec.is_template() {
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
    let verdict = deployment.verdict();
    match (verdict.phase, verdict.cause) {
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

pub(super) fn with_cause(text: String, deployment: &Deployment) -> String {
    if deployment.message.is_empty() { text } else { format!("{text}: {}", deployment.message) }
}
