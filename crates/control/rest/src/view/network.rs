//! The cluster network in the form of the API.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::model;
use ring_state::{Namespace, Node, State};
use ring_types::network::AddressPlan;
use ring_types::{Name, NetworkMode, Specification};

use super::deployment::node_name;

pub(crate) fn network(state: &State, is_visible: impl Fn(&Name) -> bool) -> model::NetworkStatus {
    let plan = state.address_plan();
    let mut nodes: Vec<_> = state.nodes().map(|node| network_node(state, node)).collect();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    model::NetworkStatus {
        enabled: state.network_enabled(),
        range: plan.map(|plan| plan.range),
        node_prefix: plan.map(|plan| plan.node_prefix),
        service_range: plan.map(AddressPlan::service_range),
        nodes,
        namespaces: state.namespaces().filter(|n| is_visible(&n.name)).map(|n| network_namespace(state, n)).collect(),
    }
}

pub(crate) fn network_node(state: &State, node: &Node) -> model::NetworkNode {
    let report = node.info.network.as_deref();
    let tunnel = report.and_then(|report| report.tunnel.as_ref());
    model::NetworkNode {
        id: node.id,
        name: node.name.to_string(),
        block: node.block,
        port: tunnel.map(|tunnel| tunnel.port),
        endpoints: tunnel.map_or_default(|tunnel| tunnel.endpoints.clone()),
        mtu: tunnel.map(|tunnel| tunnel.mtu),
        runtimes: report.map_or_default(|report| report.runtimes.clone()),
        problem: state.network_problem(node),
    }
}

pub(crate) fn network_namespace(state: &State, namespace: &Namespace) -> model::NetworkNamespace {
    // All versions of a deployment share one entry.
    let mut missing: BTreeMap<&Name, (&Specification, u32, BTreeSet<String>)> = BTreeMap::new();
    for deployment in state.deployments_in(&namespace.name).filter(|d| d.spec.network == NetworkMode::Bridge) {
        for instance in state.live_instances_of(deployment.id).filter(|i| i.network_address.is_none()) {
            let spec: &Specification = &deployment.spec;
            let (_, count, nodes) = missing.entry(&spec.name).or_insert_with(|| (spec, 0, BTreeSet::new()));
            *count += 1;
            nodes.extend(node_name(state, instance.node));
        }
    }
    let missing = missing.into_iter().map(|(name, (spec, instances, nodes))| model::MissingAddresses {
        deployment: name.to_string(),
        kind: spec.kind,
        runtime: spec.runtime,
        instances,
        nodes: nodes.into_iter().collect(),
    });
    model::NetworkNamespace {
        name: namespace.name.to_string(),
        enabled: namespace.network && state.network_enabled(),
        missing: missing.collect(),
    }
}
