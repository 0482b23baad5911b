//! Checks whether predecessors of a deployment still have running instances.

use std::collections::BTreeSet;

use ring_state::{Deployment, State, may_run};
use ring_types::DeploymentId;

/// Returns true if an instance of a replaced deployment may still run. The parent does not count, because both run during a
/// rollout. The deployments that the parent replaces do count.
pub(crate) fn is_running(state: &State, deployment: &Deployment) -> bool {
    let mut first = deployment;
    let mut open: Vec<DeploymentId> = first.replaces.into_iter().collect();
    let mut seen = BTreeSet::from([deployment.id]);
    while let Some(parent) = first.parent.and_then(|id| state.deployment(id)).filter(|parent| seen.insert(parent.id)) {
        open.extend(parent.replaces);
        first = parent;
    }
    any_running(state, deployment.id, open)
}

/// Returns true if an instance may run that a later version can find only through this record.
pub(crate) fn links_to_running(state: &State, deployment: &Deployment) -> bool {
    let parent = deployment.parent.filter(|id| state.deployment(*id).is_some_and(|parent| parent.deleting));
    any_running(state, deployment.id, deployment.replaces.into_iter().chain(parent).collect())
}

/// Follows the replaced deployments and both versions of each rollout. A missing record is safe: it was deleted after the last
/// instance before it had ended.
fn any_running(state: &State, of: DeploymentId, mut open: Vec<DeploymentId>) -> bool {
    let mut seen = BTreeSet::from([of]);
    while let Some(id) = open.pop() {
        let Some(old) = state.deployment(id).filter(|_| seen.insert(id)) else { continue };
        if state.instances_of(id).any(|instance| may_run(instance)) {
            return true;
        }
        open.extend(old.replaces);
        open.extend(old.parent);
        let named = state.deployments_named(&old.spec.namespace, &old.spec.name);
        open.extend(named.filter(|other| other.parent == Some(id)).map(|other| other.id));
    }
    false
}
