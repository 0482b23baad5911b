//! Rejects manifests that need nodes which the cluster does not have.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{Node, State};
use ring_types::{Kind, Network, NodeStatus, Rule, RuntimeKind, Specification, Violation};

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

/// Podman separates networks only in the cluster network. Each node checks this again, because it can lose its part.
pub(super) fn unseparated_networks(manifest: &Manifest, state: &State) -> Vec<Violation> {
    let attaches_podman = |node: &Node| {
        node.block.is_some() && node.info.network.as_ref().is_some_and(|network| network.runtimes.contains(&RuntimeKind::Podman))
    };
    // A new namespace gets the setting of the cluster.
    let gets_addresses = |spec: &Specification| {
        let is_enabled = state.network_enabled() && state.namespace(&spec.namespace).is_none_or(|namespace| namespace.network);
        is_enabled && state.nodes().any(|node| attaches_podman(node))
    };
    let check = |DeploymentEntry { spec, label, .. }: &DeploymentEntry| {
        let is_separated = spec.runtime == RuntimeKind::Podman && spec.networks.all().any(|network| network != Network::DEFAULT);
        let message = "Podman separates networks only in the cluster network: use runtime docker, or see `ring network status`";
        let path = format!("deployments.{label}.runtime");
        (is_separated && !gets_addresses(spec)).then(|| Violation::new(path, "deployment.runtime", Rule::Mismatch, message))
    };
    manifest.deployments.iter().filter_map(check).collect()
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
