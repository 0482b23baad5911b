//! Warns that a node without a working agent keeps sending traffic to the instances that a new version replaces.

use ring_state::{Deployment, DeploymentChange, Node, State};
use ring_types::{Kind, NodeStatus, Specification};

const MAX_NAMED: usize = 5;

/// `before` is the state before the request.
pub(super) fn warning(before: &State, new: &Specification, change: DeploymentChange) -> Option<String> {
    let replaces = matches!(change, DeploymentChange::Updated(_) | DeploymentChange::Replaced(_) | DeploymentChange::Restored(_));
    // A drill has none of the real hosts.
    let old = before.deployment_named(&new.namespace, &new.name).filter(|_| replaces && before.drill().is_none())?;
    let stale: Vec<_> = before.nodes().filter(|node| old.spec.kind == Kind::Worker && is_stale(before, node, old)).collect();
    let first = &stale.first()?.name;
    let named: Vec<_> = stale.iter().take(MAX_NAMED).map(|node| node.name.as_str()).collect();
    let more = if stale.len() > MAX_NAMED { format!(" and {} more", stale.len() - MAX_NAMED) } else { String::new() };
    Some(format!(
        "routes and names on {}{more} keep the old instances, so requests from there fail until the agent sends heartbeats again; \
         see `ring node inspect {first}`",
        named.join(", ")
    ))
}

/// The instances of a lost node have replacements, but DNS records can still lead to its ingress.
fn is_stale(state: &State, node: &Node, old: &Deployment) -> bool {
    let is_ingress = node.ingress && old.has_routes();
    let has_client = || {
        let mut others = state.instances_on(node.id).filter(|one| one.uses_resources() && one.deployment != old.id);
        state.is_in_network(&old.spec)
            && state.resolves_service(node, &old.spec)
            && others.any(|one| one.network_address.is_some())
    };
    match node.status {
        NodeStatus::Joining | NodeStatus::Ready => false,
        NodeStatus::Unreachable => is_ingress || has_client(),
        NodeStatus::Lost => is_ingress,
    }
}
