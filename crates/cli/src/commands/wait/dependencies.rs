//! Checks whether the dependencies of a deployment can still succeed.

use ring_api::client::{Client, ClientError};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DependencyCondition, DeploymentStatus, Kind};

use super::goal::{has_start_problem, needs_new_command};

/// Returns whether a direct or indirect dependency has failed and needs a new command.
pub(super) async fn has_failed_dependency(client: &Client, deployment: &Deployment) -> Result<bool, ClientError> {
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

/// Returns whether a deployment waits for one of `others` that has a problem with its start.
pub(super) fn waits_for_problem(deployment: &Deployment, others: &[Deployment]) -> bool {
    let is_dependency = |other: &&Deployment| {
        other.namespace == deployment.namespace && deployment.depends_on.iter().any(|one| one.deployment == other.name)
    };
    // The planner reports a dependency that has failed for good, with better advice.
    let is_unreported = |other: &Deployment| has_start_problem(other) && (other.is_stopped() || !needs_new_command(other));
    deployment.reason.as_deref() == Some("dependency_waiting") && others.iter().filter(is_dependency).any(is_unreported)
}

/// Returns whether the planner reports a failed dependency.
pub(super) fn reports_failed_dependency(deployment: &Deployment) -> bool {
    deployment.status == DeploymentStatus::Pending && deployment.reason.as_deref() == Some("dependency_failed")
}

/// Returns whether a node may return and report a different exit status.
pub(crate) fn may_change_result(deployment: &Deployment) -> bool {
    deployment.kind == Kind::Job && matches!(deployment.reason.as_deref(), Some("node_lost" | "cluster_restored"))
}
