//! Labels and names that identify the containers of ring.

use std::collections::HashMap;

use ring_runtime::Workload;
use ring_types::{DeploymentId, InstanceId, NodeId, Specification};

pub(crate) const DEPLOYMENT: &str = "ring_deployment";
pub(crate) const INSTANCE: &str = "ring_instance";
const GENERATION: &str = "ring_generation";
pub(crate) const NODE: &str = "ring_node";

/// The labels of a container. Labels of ring override those of the workload.
pub(crate) fn container_labels(workload: &Workload, node: Option<NodeId>) -> HashMap<String, String> {
    let mut labels: HashMap<String, String> = workload.spec.labels.clone().into_iter().collect();
    labels.insert(DEPLOYMENT.to_owned(), workload.deployment.to_string());
    labels.insert(INSTANCE.to_owned(), workload.instance.to_string());
    labels.insert(GENERATION.to_owned(), workload.generation.to_string());
    labels.extend(node.map(|node| (NODE.to_owned(), node.to_string())));
    labels
}

/// Filter for all containers of this node.
pub(crate) fn node_filter(node: Option<NodeId>) -> HashMap<String, Vec<String>> {
    let mut filters = vec![INSTANCE.to_owned()];
    filters.extend(node.map(|node| format!("{NODE}={node}")));
    HashMap::from([("label".to_owned(), filters)])
}

/// Filter for the container of one instance.
pub(crate) fn instance_filter(instance: InstanceId) -> HashMap<String, Vec<String>> {
    HashMap::from([("label".to_owned(), vec![format!("{INSTANCE}={instance}")])])
}

pub(crate) fn instance(labels: &HashMap<String, String>) -> Option<InstanceId> {
    labels.get(INSTANCE)?.parse().ok()
}

pub(crate) fn deployment(labels: &HashMap<String, String>) -> Option<DeploymentId> {
    labels.get(DEPLOYMENT)?.parse().ok()
}

/// The container name. It uses the last digits of the instance id, because the first digits encode the creation time.
pub(crate) fn container_name(workload: &Workload) -> String {
    let id = workload.instance.0.as_u128();
    format!("{}_{}_{:08x}", workload.spec.namespace, workload.spec.name, id & 0xffff_ffff)
}

/// Whether a result of [`container_name`] belongs to any version of this deployment.
pub(crate) fn is_container_of(name: &str, spec: &Specification) -> bool {
    name.rsplit_once('_').is_some_and(|(deployment, _)| deployment == format!("{}_{}", spec.namespace, spec.name))
}

/// The names of a container in the network of its namespace. The engine would also answer with the standbys of a primary.
pub(crate) fn aliases(spec: &Specification) -> Vec<String> {
    if spec.primary.is_some() {
        return Vec::new();
    }
    std::iter::once(spec.name.to_string()).chain(spec.aliases.iter().map(ToString::to_string)).collect()
}
