//! Derives a verdict from the released fields of a deployment, for a cluster below version 6. These rules are frozen: a new rule
//! belongs in the planner.

use ring_api::client::{Client, ClientError};
use ring_api::model::{Cause, Deployment, Instance, Phase, Release, ReleaseMember, Verdict};
use ring_api::query::DeploymentQuery;
use ring_types::{Condition, DependencyCondition, DeploymentStatus, Kind};

/// The verdict, with the requests that a failed dependency needs.
pub(crate) async fn complete_verdict(client: &Client, deployment: &Deployment) -> Verdict {
    if reports_failed_dependency(deployment) && has_failed_dependency(client, deployment).await.unwrap_or(false) {
        return Verdict::new(Phase::Failed, Some(Cause::DependencyFailed));
    }
    verdict(deployment)
}

/// A deployment has failed if ring does not retry it without a new command.
pub(crate) fn verdict(deployment: &Deployment) -> Verdict {
    let (phase, cause) = match (deployment.kind, deployment.reason.as_deref()) {
        _ if deployment.is_scheduled() => (Phase::Done, Some(Cause::Scheduled)),
        _ if deployment.options.schedule.is_some() => (Phase::Failed, Some(Cause::InvalidSchedule)),
        _ if needs_new_command(deployment) || has_no_matching_node(deployment) => (Phase::Failed, None),
        (Kind::Job, _) if deployment.status == DeploymentStatus::Completed => (Phase::Done, None),
        (Kind::Worker, _) if is_worker_done(deployment) => (Phase::Done, None),
        (_, Some("dependency_failed")) => (Phase::NeedsUser, Some(Cause::DependencyFailed)),
        (_, Some("dependency_missing")) => (Phase::NeedsUser, Some(Cause::DependencyMissing)),
        (_, Some("dependency_waiting")) => (Phase::Progressing, Some(Cause::Dependency)),
        _ if is_active(deployment) => (Phase::Progressing, Some(Cause::Running)),
        _ if deployment.placement_blocked => (Phase::NeedsUser, Some(Cause::NoNode)),
        _ => (Phase::Progressing, None),
    };
    Verdict::new(phase, cause)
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

/// Only a worker with `replicas: all` has this reason.
pub(crate) fn has_no_matching_node(deployment: &Deployment) -> bool {
    deployment.reason.as_deref() == Some("no_matching_node")
}

/// Returns whether each slot is ready or has completed, and no update is in progress.
pub(crate) fn is_worker_done(worker: &Deployment) -> bool {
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

/// Returns whether the deployment needs an action of the user, such as a free port, a node label or another deployment.
pub(crate) fn needs_user_action(deployment: &Deployment) -> bool {
    deployment.placement_blocked || matches!(deployment.reason.as_deref(), Some("dependency_failed" | "dependency_missing"))
}

/// Returns whether instances run or start for the first time. An image pull, a job and a queue can take long.
fn is_active(deployment: &Deployment) -> bool {
    match deployment.status {
        DeploymentStatus::Running => {
            let unreachable = deployment.conditions.contains(&Condition::NodeUnreachable);
            deployment.kind == Kind::Job && deployment.replicas > 0 && !unreachable
        }
        DeploymentStatus::Creating => deployment.reason.is_none(),
        _ => deployment.is_queued(),
    }
}

/// Returns whether a direct or indirect dependency has failed and needs a new command.
async fn has_failed_dependency(client: &Client, deployment: &Deployment) -> Result<bool, ClientError> {
    let mut open = vec![deployment.clone()];
    // `apply` rejects circular dependencies, so the loop ends.
    while let Some(next) = open.pop() {
        for dependency in &next.depends_on {
            let (namespaces, name) = (vec![next.namespace.clone()], Some(dependency.deployment.clone()));
            let found = client.deployments(&DeploymentQuery { namespaces, name, ..Default::default() }).await?;
            // A missing deployment can still be applied.
            let Some(found) = found.into_iter().find(Deployment::stands) else { continue };
            let never_completes = found.kind == Kind::Worker
                && dependency.condition == DependencyCondition::Completed
                && always_restarts(client, &found).await?;
            if never_completes || found.is_scheduled() || (needs_new_command(&found) && !may_change_result(&found)) {
                return Ok(true);
            }
            if reports_failed_dependency(&found) {
                open.push(found);
            }
        }
    }
    Ok(false)
}

async fn always_restarts(client: &Client, worker: &Deployment) -> Result<bool, ClientError> {
    let manifest = client.deployment_details(worker.id).await?.manifest.unwrap_or_default();
    Ok(manifest.get("restart").and_then(|restart| restart.get("on")).is_none_or(|on| on == "always"))
}

/// Returns whether the planner reports a failed dependency.
fn reports_failed_dependency(deployment: &Deployment) -> bool {
    deployment.status == DeploymentStatus::Pending && deployment.reason.as_deref() == Some("dependency_failed")
}

/// Returns whether a node may return and report a different exit status.
pub(crate) fn may_change_result(deployment: &Deployment) -> bool {
    deployment.kind == Kind::Job && matches!(deployment.reason.as_deref(), Some("node_lost" | "cluster_restored"))
}

/// Whether this member has caused the failure of its release. Below cluster version 6, only the message names it.
pub(crate) fn is_named(member: &ReleaseMember, release: &Release) -> bool {
    release
        .failed_member
        .as_ref()
        .map_or_else(|| release.message.contains(&format!("'{}'", member.name)), |name| *name == member.name)
}
