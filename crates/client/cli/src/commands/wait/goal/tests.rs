//! Tests the goals with stored verdicts, and with those that the client derives for older clusters.

use super::*;
use crate::commands::fixtures::{job, worker};
use crate::released;

fn check_released(until: Until, deployment: &Deployment) -> GoalState {
    check_goal(until, deployment, released::verdict::verdict(deployment))
}

fn is_active_by_released(deployment: &Deployment) -> bool {
    is_active(released::verdict::verdict(deployment))
}

#[test]
fn only_the_verdict_decides_whether_a_deployment_is_done() {
    let ready = Deployment { replicas: 3, ..worker() };
    assert_eq!(check_released(Until::Done, &ready), GoalState::Reached);
    for (phase, expected) in [
        (Phase::Progressing, GoalState::Pending),
        (Phase::NeedsUser, GoalState::Pending),
        (Phase::Failed, GoalState::Failed),
        (Phase::Done, GoalState::Reached),
    ] {
        assert_eq!(check_goal(Until::Done, &ready, Verdict::new(phase, None)), expected);
    }
}

#[test]
fn values_of_a_later_release_continue_the_wait() {
    let verdict: Verdict = serde_json::from_str(r#"{ "phase": "paused", "cause": "eclipse" }"#).unwrap();
    assert_eq!(verdict, Verdict::new(Phase::Progressing, Some(Cause::Other)));
}

fn at(base: Deployment, status: DeploymentStatus, reason: &str) -> Deployment {
    let reason = (!reason.is_empty()).then(|| reason.to_owned());
    Deployment { status, reason, conditions: Vec::new(), ..base }
}

/// Every status and reason that the planner records for a job (`planner/src/job/derive.rs`, `planner/src/status.rs`).
#[test]
fn a_job_has_failed_only_when_ring_does_not_run_it_again() {
    use DeploymentStatus as S;
    let waits = [
        (S::Pending, ""),
        (S::Pending, "replacing"),
        (S::Pending, "not_placed"),
        (S::Pending, "dependency_waiting"),
        (S::Pending, "dependency_missing"),
        // Final only if the dependency has failed permanently: see `released::verdict::complete_verdict`.
        (S::Pending, "dependency_failed"),
        (S::InsufficientResources, "insufficient_resources"),
        (S::ConfigError, "config"),
        (S::ImagePullBackOff, "image_not_found"),
        (S::ImagePullBackOff, "image_pull"),
        (S::CreateContainerError, "create"),
        (S::NetworkError, "network"),
        (S::FileSystemError, "file_system"),
        (S::Error, "cancelled"),
        (S::Error, "node_gone"),
        (S::Error, "other"),
        (S::Creating, ""),
        (S::Running, ""),
        // Between two attempts, or while the last attempt is being stopped.
        (S::Running, "exit_code"),
        (S::Running, "image_pull"),
        (S::Running, "not_placed"),
        (S::Running, "timeout"),
    ];
    for (status, reason) in waits {
        assert_eq!(check_released(Until::Done, &at(job(), status, reason)), GoalState::Pending, "{status} {reason}");
    }
    let failed = [
        "exit_code",
        "signal",
        "oom_killed",
        "timeout",
        "drained",
        "disconnected",
        "unknown",
        // Ring does not run these jobs again. If the node returns, the exit status is corrected.
        "node_lost",
        "cluster_restored",
        "node_removed",
        "ledger_lost",
        "instance_vanished",
        "vm_lost",
        "host_restarted",
    ];
    for reason in failed {
        assert_eq!(check_released(Until::Done, &at(job(), S::Failed, reason)), GoalState::Failed, "{reason}");
    }
    assert_eq!(check_released(Until::Done, &at(job(), S::Completed, "")), GoalState::Reached);
    assert_eq!(check_released(Until::Done, &at(job(), S::Deleted, "")), GoalState::Failed);
}

#[test]
fn a_worker_has_failed_only_when_ring_does_not_start_it_again() {
    use DeploymentStatus as S;
    for (status, reason, verdict) in [
        (S::CrashLoopBackOff, "exit_code", GoalState::Failed),
        (S::Failed, "node_lost", GoalState::Failed),
        (S::Error, "stopped_by_check", GoalState::Failed),
        (S::InsufficientResources, "no_matching_node", GoalState::Failed),
        (S::Completed, "", GoalState::Reached),
        (S::Error, "other", GoalState::Pending),
        (S::Running, "exit_code", GoalState::Pending),
        (S::ImagePullBackOff, "image_not_found", GoalState::Pending),
    ] {
        assert_eq!(check_released(Until::Done, &at(worker(), status, reason)), verdict, "{status} {reason}");
    }
    let again = Deployment { conditions: vec![Condition::BackingOff], ..at(worker(), S::CrashLoopBackOff, "exit_code") };
    assert_eq!(check_released(Until::Done, &again), GoalState::Pending, "its next start is due");
}

#[test]
fn a_worker_is_done_when_every_replica_runs_and_is_ready() {
    let mut worker = worker();
    worker.replicas = worker.desired_replicas - 1;
    assert_eq!(check_released(Until::Done, &worker), GoalState::Pending);
    worker.replicas = worker.desired_replicas;
    assert_eq!(check_released(Until::Done, &worker), GoalState::Reached, "a server that does not report readiness");
    worker.ready_replicas = Some(worker.desired_replicas - 1);
    assert_eq!(check_released(Until::Done, &worker), GoalState::Pending, "one replica is not ready");
    worker.ready_replicas = Some(worker.desired_replicas);
    assert_eq!(check_released(Until::Done, &worker), GoalState::Reached);
    worker.conditions = vec![Condition::RollingOut];
    assert_eq!(check_released(Until::Done, &worker), GoalState::Pending, "the old version still runs");
}

#[test]
fn apply_returns_when_a_deployment_starts_or_needs_intervention() {
    use DeploymentStatus as S;
    for (status, reason, verdict) in [
        (S::Pending, "", GoalState::Pending),
        (S::Pending, "not_placed", GoalState::Pending),
        (S::Pending, "dependency_waiting", GoalState::Pending),
        (S::Pending, "dependency_missing", GoalState::Reached),
        (S::Pending, "dependency_failed", GoalState::Reached),
        (S::Creating, "", GoalState::Pending),
        (S::Running, "", GoalState::Reached),
        (S::InsufficientResources, "insufficient_resources", GoalState::Reached),
        (S::NetworkError, "network", GoalState::Reached),
    ] {
        assert_eq!(check_released(Until::Started, &at(job(), status, reason)), verdict, "{status} {reason}");
    }
    let blocked = Deployment { placement_blocked: true, ..at(worker(), S::Pending, "not_placed") };
    assert_eq!(check_released(Until::Started, &blocked), GoalState::Reached, "its port is taken");
    assert_eq!(check_released(Until::Done, &blocked), GoalState::Pending, "it starts when the port is free");
}

#[test]
fn apply_returns_after_a_crash_but_not_after_a_stop_by_ring() {
    let mut worker = at(worker(), DeploymentStatus::Creating, "");
    assert_eq!(check_released(Until::Started, &worker), GoalState::Pending);
    worker.instances[1].exit_status = job().exit_status;
    for (cause, verdict) in [
        (None, GoalState::Reached),
        (Some(StopCause::Unhealthy), GoalState::Reached),
        (Some(StopCause::ScaledDown), GoalState::Pending),
    ] {
        worker.instances[1].stop_cause = cause;
        assert_eq!(check_released(Until::Started, &worker), verdict, "{cause:?}");
        assert_eq!(check_released(Until::Done, &worker), GoalState::Pending, "ring restarts it");
    }
}

#[test]
fn a_stopped_worker_does_not_become_ready() {
    use DeploymentStatus as S;
    for status in [S::Running, S::Pending] {
        let stopped = at(worker(), status, "stopped");
        assert_eq!(check_released(Until::Done, &stopped), GoalState::Failed);
        assert_eq!(check_released(Until::Status(S::Running), &stopped), GoalState::Failed);
        assert_eq!(check_released(Until::Status(S::Deleted), &stopped), GoalState::Pending);
        assert_eq!(check_released(Until::Started, &stopped), GoalState::Reached);
        assert!(has_start_problem(&stopped));
    }
    assert_eq!(check_released(Until::Status(S::Pending), &at(worker(), S::Pending, "stopped")), GoalState::Reached);
}

#[test]
fn another_final_status_fails_the_wait() {
    let completed = at(job(), DeploymentStatus::Completed, "");
    assert_eq!(check_released(Until::Status(DeploymentStatus::Running), &completed), GoalState::Failed);
    assert_eq!(check_released(Until::Status(DeploymentStatus::Completed), &completed), GoalState::Reached);
    let pulls = at(job(), DeploymentStatus::ImagePullBackOff, "image_pull");
    assert_eq!(check_released(Until::Status(DeploymentStatus::Running), &pulls), GoalState::Pending);
}

#[test]
fn a_long_job_is_active_and_a_retry_is_not() {
    let mut runs = at(job(), DeploymentStatus::Running, "");
    assert!(!is_active_by_released(&runs), "between two attempts");
    runs.replicas = 1;
    assert!(is_active_by_released(&runs));
    runs.conditions = vec![Condition::NodeUnreachable];
    assert!(!is_active_by_released(&runs));
    assert!(is_active_by_released(&at(job(), DeploymentStatus::Creating, "")), "its image is being pulled");
    assert!(!is_active_by_released(&at(worker(), DeploymentStatus::Creating, "exit_code")), "it crashed");
}
