//! Rejects manifests that need more nodes than the cluster has.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{Node, State};
use ring_types::{DeploymentSpec, Kind, NodeStatus, Rule, Violation};

/// Each replica that publishes a port needs its own node.
pub(super) fn infeasible_ports(manifest: &Manifest, state: &State) -> Vec<Violation> {
    let exceeds_nodes = |entry: &&DeploymentEntry| {
        let spec = &entry.spec;
        spec.kind == Kind::Worker && !spec.ports.is_empty() && spec.wanted() > 1
    };
    manifest.deployments.iter().filter(exceeds_nodes).filter_map(|entry| too_few(entry, state)).collect()
}

fn too_few(entry: &DeploymentEntry, state: &State) -> Option<Violation> {
    let nodes = state.nodes().filter(|node| is_feasible(node, &entry.spec)).count();
    let replicas = entry.spec.wanted();
    if nodes >= replicas as usize {
        return None;
    }
    let message =
        format!("each replica publishes a port, so {replicas} replicas need as many nodes, but only {nodes} are suitable");
    let path = format!("deployments.{}.replicas", entry.label);
    Some(Violation::new(path, "deployment.ports.published", Rule::Nodes, message))
}

fn is_feasible(node: &Node, spec: &DeploymentSpec) -> bool {
    let placement = &spec.placement;
    let labels = node.all_labels();
    node.status != NodeStatus::Lost
        && node.schedulable
        && node.info.runtimes.iter().any(|r| r.kind == spec.runtime)
        && (placement.nodes.is_empty() || placement.nodes.iter().any(|n| n == node.name.as_str()))
        && placement.constraints.iter().all(|c| c.allows(&labels))
}
