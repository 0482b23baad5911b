//! The places that lack the cluster network, each with the next command.

use ring_api::model::{MissingAddresses, NetworkStatus};
use ring_types::Kind;

use crate::amounts::counted;

pub(super) fn next_steps(status: &NetworkStatus) -> Vec<String> {
    if !status.enabled {
        return vec!["the cluster network is disabled; to enable it: ring network enable NAMESPACE".to_owned()];
    }
    let nodes = status.nodes.iter().filter_map(|node| Some(format!("node {}: {}", node.name, node.problem.as_ref()?)));
    let mut steps: Vec<_> = nodes.collect();
    for namespace in &status.namespaces {
        let name = &namespace.name;
        if namespace.enabled {
            steps.extend(namespace.missing.iter().map(|missing| deployment_step(status, name, missing)));
        } else {
            steps.push(format!("namespace {name} is outside the network; run: ring network enable {name}"));
        }
    }
    steps
}

fn deployment_step(status: &NetworkStatus, namespace: &str, missing: &MissingAddresses) -> String {
    let name = format!("{namespace}/{}", missing.deployment);
    let count = counted(missing.instances, "instance");
    let nodes = || status.nodes.iter().filter(|node| missing.nodes.contains(&node.name));
    let step = if let Some(node) = nodes().find(|node| node.problem.is_some()) {
        format!("solve the problem of node {} first", node.name)
    } else if let Some(node) = nodes().find(|node| !node.runtimes.contains(&missing.runtime)) {
        format!("node {} gives no addresses to the runtime {}", node.name, missing.runtime)
    } else if missing.kind == Kind::Job {
        "the next run of the job gets an address".to_owned()
    } else {
        format!("run: ring deployment restart {name}")
    };
    format!("deployment {name} has {count} outside the network on {}; {step}", missing.nodes.join(", "))
}
