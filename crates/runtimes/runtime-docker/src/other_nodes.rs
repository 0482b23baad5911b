//! Running containers that another node created on this engine.
//!
//! A host that joins again is a new node, and the containers of its former node keep running. Their labels look like those of a
//! live agent that shares the engine, or of another cluster. So the driver reports them, and never stops them.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use bollard::models::{ContainerSummary, Mount};
use ring_runtime::{RuntimeError, Workload};
use ring_types::StartFailure;

use crate::containers::Containers;
use crate::labels;

/// Logs one warning for each other node with running containers.
pub(crate) async fn report(containers: &Containers) {
    let mut by_node: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (node, container) in running(containers).await.unwrap_or_default() {
        by_node.entry(node).or_default().push(name(&container).to_owned());
    }
    let engine = containers.config.engine.kind();
    for (node, names) in by_node {
        tracing::warn!(
            "{engine} runs containers of another node, {node}. They keep their ports and data. If `ring nodes` does not list \
             this node and no other agent uses the engine, stop them: `{engine} stop {}`",
            names.join(" ")
        );
    }
}

/// Fails while a container of another node runs the same deployment on the data that `mounts` would write.
pub(crate) async fn check_writers(containers: &Containers, workload: &Workload, mounts: &[Mount]) -> Result<(), RuntimeError> {
    let is_data = |mount: &&Mount| {
        let volume = workload.spec.volumes.iter().find(|volume| Some(&volume.destination) == mount.target.as_ref());
        volume.is_none_or(|volume| volume.is_data_folder() || volume.object().is_some())
    };
    let writable = mounts.iter().filter(|mount| mount.read_only != Some(true)).filter(is_data);
    let sources: Vec<&str> = writable.filter_map(|mount| mount.source.as_deref()).collect();
    if sources.is_empty() {
        return Ok(());
    }
    for (node, container) in running(containers).await? {
        let name = name(&container);
        let source = sources.iter().find(|source| writes_to(&container, source));
        if let Some(source) = source.filter(|_| labels::is_container_of(name, &workload.spec)) {
            let engine = containers.config.engine.kind();
            let message = format!(
                "container '{name}' of another node, {node}, still writes to '{source}' on node '{}'; stop it with \
                 `{engine} stop {name}`, or set `shared: true` on a folder that several nodes may write",
                workload.data.node
            );
            return Err(RuntimeError::start(StartFailure::FileSystem, message));
        }
    }
    Ok(())
}

/// The running containers of other nodes, each with the id of its node.
async fn running(containers: &Containers) -> Result<Vec<(String, ContainerSummary)>, RuntimeError> {
    let Some(own) = containers.config.node.map(|node| node.to_string()) else { return Ok(Vec::new()) };
    let mut filters = HashMap::from([("status".to_owned(), vec!["running".to_owned()])]);
    filters.extend(labels::node_filter(None));
    let with_node = |container: ContainerSummary| Some((container.labels.as_ref()?.get(labels::NODE)?.clone(), container));
    Ok(containers.list(filters).await?.into_iter().filter_map(with_node).filter(|(node, _)| *node != own).collect())
}

fn name(container: &ContainerSummary) -> &str {
    container.names.iter().flatten().next().map_or("", |name| name.trim_start_matches('/'))
}

/// `source` is a path of the host or the name of a volume.
fn writes_to(container: &ContainerSummary, source: &str) -> bool {
    let writable = container.mounts.iter().flatten().filter(|mount| mount.rw != Some(false));
    writable.flat_map(|mount| [&mount.name, &mount.source]).flatten().any(|other| Path::new(other) == Path::new(source))
}
