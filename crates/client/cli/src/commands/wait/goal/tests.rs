//! Tests the goals of a wait with the verdicts of the leader.

use DeploymentStatus as S;
use ring_types::Reason;

use super::*;
use crate::commands::fixtures::{job, worker};

fn at(base: Deployment, status: DeploymentStatus, phase: Phase, cause: Cause) -> Deployment {
    Deployment { status, verdict: Verdict::new(phase, Some(cause)), ..base }
}

#[test]
fn only_the_verdict_decides_whether_a_deployment_is_done() {
    for (phase, expected) in [
        (Phase::Progressing, GoalState::Pending),
        (Phase::NeedsUser, GoalState::Pending),
        (Phase::Failed, GoalState::Failed),
        (Phase::Done, GoalState::Reached),
    ] {
        for &status in S::ALL {
            let deployment = Deployment { status, replicas: 3, verdict: Verdict::new(phase, None), ..worker() };
            assert_eq!(check_goal(Until::Done, &deployment), expected, "{status}");
        }
    }
}

#[test]
fn apply_returns_when_a_deployment_starts_or_needs_intervention() {
    for (status, phase, cause, expected) in [
        (S::Pending, Phase::Progressing, Cause::Starting, GoalState::Pending),
        (S::Pending, Phase::Progressing, Cause::NoCapacity, GoalState::Pending),
        (S::Pending, Phase::Progressing, Cause::Dependency, GoalState::Pending),
        (S::Pending, Phase::NeedsUser, Cause::NoNode, GoalState::Reached),
        (S::Pending, Phase::NeedsUser, Cause::DependencyMissing, GoalState::Reached),
        (S::Pending, Phase::Failed, Cause::DependencyFailed, GoalState::Reached),
        (S::Creating, Phase::Progressing, Cause::Starting, GoalState::Pending),
        (S::Running, Phase::Progressing, Cause::Running, GoalState::Reached),
        (S::InsufficientResources, Phase::Failed, Cause::TooLarge, GoalState::Reached),
        (S::NetworkError, Phase::Progressing, Cause::StartFailed, GoalState::Reached),
    ] {
        assert_eq!(check_goal(Until::Started, &at(job(), status, phase, cause)), expected, "{status} {cause:?}");
    }
}

#[test]
fn apply_returns_after_a_crash_but_not_after_a_stop_by_ring() {
    let mut worker = at(worker(), S::Creating, Phase::Progressing, Cause::Starting);
    assert_eq!(check_goal(Until::Started, &worker), GoalState::Pending);
    worker.instances[1].exit_status = job().exit_status;
    for (status, cause, expected) in [
        (S::Restarting, None, GoalState::Reached),
        (S::Restarting, Some(StopCause::Unhealthy), GoalState::Reached),
        (S::Creating, Some(StopCause::ScaledDown), GoalState::Pending),
    ] {
        (worker.status, worker.instances[1].stop_cause) = (status, cause);
        assert_eq!(check_goal(Until::Started, &worker), expected, "{cause:?}");
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Pending, "ring restarts it");
    }
}

#[test]
fn a_stopped_worker_does_not_become_ready() {
    let stopped = |status| Deployment { reason: Some(Reason::Stopped), ..at(worker(), status, Phase::Failed, Cause::Stopped) };
    for stopped in [S::Running, S::Pending].map(stopped) {
        assert_eq!(check_goal(Until::Done, &stopped), GoalState::Failed);
        assert_eq!(check_goal(Until::Status(S::Running), &stopped), GoalState::Failed);
        assert_eq!(check_goal(Until::Status(S::Deleted), &stopped), GoalState::Pending);
        assert_eq!(check_goal(Until::Started, &stopped), GoalState::Reached);
        assert!(has_start_problem(&stopped) && !has_own_cause(&stopped));
    }
    assert_eq!(check_goal(Until::Status(S::Pending), &stopped(S::Pending)), GoalState::Reached);
}

#[test]
fn a_wait_for_a_status_fails_only_if_ring_starts_no_further_instance() {
    let completed = Deployment { status: S::Completed, verdict: Verdict::new(Phase::Done, None), ..job() };
    assert_eq!(check_goal(Until::Status(S::Running), &completed), GoalState::Failed);
    assert_eq!(check_goal(Until::Status(S::Completed), &completed), GoalState::Reached);
    for (status, phase, cause, expected) in [
        (S::ImagePullBackOff, Phase::Progressing, Cause::StartFailed, GoalState::Pending),
        (S::CrashLoopBackOff, Phase::Progressing, Cause::Crashing, GoalState::Pending),
        (S::InsufficientResources, Phase::Failed, Cause::TooLarge, GoalState::Pending),
        (S::CrashLoopBackOff, Phase::Failed, Cause::Crashing, GoalState::Failed),
        (S::Error, Phase::Failed, Cause::Unhealthy, GoalState::Failed),
        (S::Failed, Phase::Failed, Cause::NodeLost, GoalState::Failed),
    ] {
        assert_eq!(check_goal(Until::Status(S::Running), &at(worker(), status, phase, cause)), expected, "{status} {cause:?}");
    }
}

#[test]
fn a_failed_dependency_is_no_cause_of_its_own() {
    assert!(has_own_cause(&job()));
    assert!(!has_own_cause(&at(job(), S::Pending, Phase::Failed, Cause::DependencyFailed)));
}

#[test]
fn a_long_job_is_active_and_a_retry_is_not() {
    let is_active_with = |cause| is_active(Verdict::new(Phase::Progressing, Some(cause)));
    assert!(is_active_with(Cause::Running) && is_active_with(Cause::Pulling));
    assert!(!is_active_with(Cause::Crashing) && !is_active_with(Cause::NodeUnreachable));
}
