//! Compares the status of a deployment with the goal of a wait.
//!
//! A deployment has failed if ring does not retry it without a new command. As long as ring retries, the wait continues.

use ring_api::model::{Deployment, ExitStatus, Instance};
use ring_types::{Condition, DeploymentStatus, Kind, StopCause};

/// The goal of a wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// The deployment has started or crashed, or needs an action of the user to start.
    Started,
    /// A job has completed. All replicas of a worker are ready or have completed, no update is in progress, and no old instance is left.
    Done,
    /// The deployment has this status.
    Status(DeploymentStatus),
}

/// The progress of a deployment towards the goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GoalState {
    /// Ring still works on the deployment.
    Pending,
    /// The deployment has reached the goal.
    Reached,
    /// The deployment needs a new command to reach the goal.
    Failed,
}

/// Returns whether this is a successful status.
pub(crate) const fn is_successful(status: DeploymentStatus) -> bool {
    matches!(status, DeploymentStatus::Running | DeploymentStatus::Completed)
}

/// Returns whether ring does not start the deployment again without a new command.
pub(crate) fn needs_new_command(deployment: &Deployment) -> bool {
    match deployment.status {
        _ if deployment.is_stopped() => true,
        DeploymentStatus::Failed | DeploymentStatus::Deleted => true,
        // With this condition, ring restarts the deployment after a pause.
        DeploymentStatus::CrashLoopBackOff => !deployment.conditions.contains(&Condition::BackingOff),
        DeploymentStatus::Error => deployment.reason.as_deref() == Some("stopped_by_check"),
        // An instance that is too large for all nodes fits when a larger node joins. Ring retries the others with growing pauses.
        DeploymentStatus::InsufficientResources
        | DeploymentStatus::ImagePullBackOff
        | DeploymentStatus::CreateContainerError
        | DeploymentStatus::NetworkError
        | DeploymentStatus::ConfigError
        | DeploymentStatus::FileSystemError
        | DeploymentStatus::Pending
        | DeploymentStatus::Creating
        | DeploymentStatus::Running
        | DeploymentStatus::Completed => false,
    }
}

/// Returns whether the deployment has a failure with its own cause. A stop, a deletion and a failed dependency have none.
pub(super) fn has_own_cause(deployment: &Deployment) -> bool {
    (needs_new_command(deployment) || has_no_matching_node(deployment))
        && !deployment.is_stopped()
        && deployment.status != DeploymentStatus::Deleted
}

/// Only a worker with `replicas: all` has this reason.
pub(super) fn has_no_matching_node(deployment: &Deployment) -> bool {
    deployment.reason.as_deref() == Some("no_matching_node")
}

/// Returns whether each slot is ready or has completed, and no update is in progress.
pub(super) fn is_worker_done(worker: &Deployment) -> bool {
    // `ready_replicas` includes completed slots, but `replicas` does not.
    let has_completed =
        |one: &&Instance| one.stop_cause.is_none() && one.exit_status.as_ref().is_some_and(|exit| exit.code == Some(0));
    let slots = worker.replicas + worker.instances.iter().filter(has_completed).count() as u32;
    let is_settled = match worker.status {
        DeploymentStatus::Completed => true,
        DeploymentStatus::Running => worker.ready_replicas.unwrap_or(worker.replicas).min(slots) >= worker.desired_replicas,
        _ => false,
    };
    is_settled && !worker.conditions.contains(&Condition::RollingOut)
}

pub(super) fn check_goal(until: Until, deployment: &Deployment) -> GoalState {
    use DeploymentStatus::{Completed, Creating, Deleted, Pending};
    let status = deployment.status;
    match until {
        // The status of a scheduled job does not change.
        Until::Started | Until::Done if deployment.is_scheduled() => GoalState::Reached,
        Until::Done if deployment.options.schedule.is_some() => GoalState::Failed,
        Until::Status(requested) if deployment.is_scheduled() && !matches!(requested, Pending | Deleted) => GoalState::Failed,
        // Until the planner has seen a stop, the status is still the previous one.
        Until::Status(requested) if deployment.is_stopped() && !matches!(requested, Pending | Deleted) => GoalState::Failed,
        Until::Status(_) if deployment.is_stopped() && until != Until::Status(status) => GoalState::Pending,
        Until::Started if deployment.is_stopped() || last_crash(deployment).is_some() => GoalState::Reached,
        Until::Started if status == Pending && needs_user_action(deployment) => GoalState::Reached,
        Until::Started if matches!(status, Pending | Creating) => GoalState::Pending,
        Until::Started => GoalState::Reached,
        Until::Done => match deployment.kind {
            _ if needs_new_command(deployment) || has_no_matching_node(deployment) => GoalState::Failed,
            Kind::Job if status == Completed => GoalState::Reached,
            Kind::Worker if is_worker_done(deployment) => GoalState::Reached,
            _ => GoalState::Pending,
        },
        Until::Status(requested) if requested == status => GoalState::Reached,
        Until::Status(_) if status == Completed || status == Deleted || needs_new_command(deployment) => GoalState::Failed,
        Until::Status(_) => GoalState::Pending,
    }
}

/// The last crash of a worker that ring is restarting. Restarts have no limit by default, so the status does not become final.
pub(super) fn last_crash(deployment: &Deployment) -> Option<&ExitStatus> {
    let is_restarting = match deployment.status {
        DeploymentStatus::Creating => true,
        DeploymentStatus::Running => deployment.conditions.contains(&Condition::BackingOff),
        _ => false,
    };
    // The instances are sorted, newest first. A later stop makes the crashes before it irrelevant.
    let ended = deployment.instances.iter().find(|instance| instance.exit_status.is_some())?;
    let exit = ended.exit_status.as_ref().filter(|exit| exit.code.is_some() || exit.signal.is_some());
    exit.filter(|_| {
        deployment.kind == Kind::Worker && is_restarting && matches!(ended.stop_cause, None | Some(StopCause::Unhealthy))
    })
}

/// Returns whether an instance of a worker has ended by itself or because of a health check.
pub(super) fn has_crashed(instance: &Instance) -> bool {
    instance.exit_status.is_some() && matches!(instance.stop_cause, None | Some(StopCause::Unhealthy | StopCause::StoppedByCheck))
}

/// Returns whether a worker is not ready and has a crashed instance.
pub(super) fn is_crashing(deployment: &Deployment) -> bool {
    deployment.kind == Kind::Worker && !is_worker_done(deployment) && deployment.instances.iter().any(has_crashed)
}

/// Returns whether the start of a deployment needs a warning.
pub(super) fn has_start_problem(deployment: &Deployment) -> bool {
    let runs = is_successful(deployment.status) && !deployment.is_stopped() && last_crash(deployment).is_none();
    !runs && !deployment.is_scheduled()
}

/// Returns whether the deployment needs an action of the user, such as a free port, a node label or another deployment.
pub(super) fn needs_user_action(deployment: &Deployment) -> bool {
    deployment.placement_blocked || matches!(deployment.reason.as_deref(), Some("dependency_failed" | "dependency_missing"))
}

/// Returns whether instances run or start for the first time. An image pull, a job and a queue can take long.
pub(super) fn is_active(deployment: &Deployment) -> bool {
    match deployment.status {
        DeploymentStatus::Running => {
            let unreachable = deployment.conditions.contains(&Condition::NodeUnreachable);
            deployment.kind == Kind::Job && deployment.replicas > 0 && !unreachable
        }
        DeploymentStatus::Creating => deployment.reason.is_none(),
        _ => deployment.is_queued(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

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
            // Final only if the dependency has failed permanently: see `dependencies`.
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
            assert_eq!(check_goal(Until::Done, &at(job(), status, reason)), GoalState::Pending, "{status} {reason}");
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
            assert_eq!(check_goal(Until::Done, &at(job(), S::Failed, reason)), GoalState::Failed, "{reason}");
        }
        assert_eq!(check_goal(Until::Done, &at(job(), S::Completed, "")), GoalState::Reached);
        assert_eq!(check_goal(Until::Done, &at(job(), S::Deleted, "")), GoalState::Failed);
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
            assert_eq!(check_goal(Until::Done, &at(worker(), status, reason)), verdict, "{status} {reason}");
        }
        let again = Deployment { conditions: vec![Condition::BackingOff], ..at(worker(), S::CrashLoopBackOff, "exit_code") };
        assert_eq!(check_goal(Until::Done, &again), GoalState::Pending, "its next start is due");
    }

    #[test]
    fn a_worker_is_done_when_every_replica_runs_and_is_ready() {
        let mut worker = worker();
        worker.replicas = worker.desired_replicas - 1;
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Pending);
        worker.replicas = worker.desired_replicas;
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Reached, "a server that does not report readiness");
        worker.ready_replicas = Some(worker.desired_replicas - 1);
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Pending, "one replica is not ready");
        worker.ready_replicas = Some(worker.desired_replicas);
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Reached);
        worker.conditions = vec![Condition::RollingOut];
        assert_eq!(check_goal(Until::Done, &worker), GoalState::Pending, "the old version still runs");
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
            assert_eq!(check_goal(Until::Started, &at(job(), status, reason)), verdict, "{status} {reason}");
        }
        let blocked = Deployment { placement_blocked: true, ..at(worker(), S::Pending, "not_placed") };
        assert_eq!(check_goal(Until::Started, &blocked), GoalState::Reached, "its port is taken");
        assert_eq!(check_goal(Until::Done, &blocked), GoalState::Pending, "it starts when the port is free");
    }

    #[test]
    fn apply_returns_after_a_crash_but_not_after_a_stop_by_ring() {
        let mut worker = at(worker(), DeploymentStatus::Creating, "");
        assert_eq!(check_goal(Until::Started, &worker), GoalState::Pending);
        worker.instances[1].exit_status = job().exit_status;
        for (cause, verdict) in [
            (None, GoalState::Reached),
            (Some(StopCause::Unhealthy), GoalState::Reached),
            (Some(StopCause::ScaledDown), GoalState::Pending),
        ] {
            worker.instances[1].stop_cause = cause;
            assert_eq!(check_goal(Until::Started, &worker), verdict, "{cause:?}");
            assert_eq!(check_goal(Until::Done, &worker), GoalState::Pending, "ring restarts it");
        }
    }

    #[test]
    fn a_stopped_worker_does_not_become_ready() {
        use DeploymentStatus as S;
        for status in [S::Running, S::Pending] {
            let stopped = at(worker(), status, "stopped");
            assert_eq!(check_goal(Until::Done, &stopped), GoalState::Failed);
            assert_eq!(check_goal(Until::Status(S::Running), &stopped), GoalState::Failed);
            assert_eq!(check_goal(Until::Status(S::Deleted), &stopped), GoalState::Pending);
            assert_eq!(check_goal(Until::Started, &stopped), GoalState::Reached);
            assert!(has_start_problem(&stopped));
        }
        assert_eq!(check_goal(Until::Status(S::Pending), &at(worker(), S::Pending, "stopped")), GoalState::Reached);
    }

    #[test]
    fn another_final_status_fails_the_wait() {
        let completed = at(job(), DeploymentStatus::Completed, "");
        assert_eq!(check_goal(Until::Status(DeploymentStatus::Running), &completed), GoalState::Failed);
        assert_eq!(check_goal(Until::Status(DeploymentStatus::Completed), &completed), GoalState::Reached);
        let pulls = at(job(), DeploymentStatus::ImagePullBackOff, "image_pull");
        assert_eq!(check_goal(Until::Status(DeploymentStatus::Running), &pulls), GoalState::Pending);
    }

    #[test]
    fn a_long_job_is_active_and_a_retry_is_not() {
        let mut runs = at(job(), DeploymentStatus::Running, "");
        assert!(!is_active(&runs), "between two attempts");
        runs.replicas = 1;
        assert!(is_active(&runs));
        runs.conditions = vec![Condition::NodeUnreachable];
        assert!(!is_active(&runs));
        assert!(is_active(&at(job(), DeploymentStatus::Creating, "")), "its image is being pulled");
        assert!(!is_active(&at(worker(), DeploymentStatus::Creating, "exit_code")), "it crashed");
    }
}
