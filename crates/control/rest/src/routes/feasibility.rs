//! Rejects manifests that need more nodes than the cluster has.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{Node, State};
use ring_types::{Kind, NodeStatus, Rule, Specification, Violation};

/// Each replica that publishes a port needs its own node.
pub(super) fn infeasible_ports(manifest: &Manifest, state: &State) -> Vec<Violation> {
    let check = |entry: &DeploymentEntry| too_few_nodes(&entry.spec, state, format!("deployments.{}.replicas", entry.label));
    manifest.deployments.iter().filter_map(check).collect()
}

/// The violation of one specification. `path` is the field with its replicas.
pub(super) fn too_few_nodes(spec: &Specification, state: &State, path: String) -> Option<Violation> {
    let replicas = spec.wanted();
    if spec.kind != Kind::Worker || spec.ports.is_empty() || replicas <= 1 {
        return None;
    }
    let nodes = state.nodes().filter(|node| is_feasible(node, spec)).count();
    if nodes >= replicas as usize {
        return None;
    }
    let verb = if nodes == 1 { "is" } else { "are" };
    let message =
        format!("each replica publishes a port, so {replicas} replicas need as many nodes, but only {nodes} {verb} suitable");
    Some(Violation::new(path, "deployment.ports.published", Rule::Nodes, message))
}

fn is_feasible(node: &Node, spec: &Specification) -> bool {
    let placement = &spec.placement;
    let labels = node.all_labels();
    node.status != NodeStatus::Lost
        && node.schedulable
        && node.info.runtimes.iter().any(|r| r.kind == spec.runtime)
        && (placement.nodes.is_empty() || placement.nodes.iter().any(|n| n == node.name.as_str()))
        && placement.constraints.iter().all(|c| c.allows(&labels))
}
