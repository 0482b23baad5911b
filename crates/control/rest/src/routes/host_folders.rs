//! Asks the nodes which of them have the host folders of a new deployment, because the same path is empty on all others.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use ring_api::model::{WarningKind, Warnings};
use ring_state::{Node, SlotHome, State};
use ring_types::{Consequence, ConsequenceKind, Kind, NodeId, Specification};

use super::outlook::Findings;
use crate::App;

const TIMEOUT: Duration = Duration::from_secs(3);
const MAX_CONCURRENT: usize = 128;

/// The nodes on which the deployment has to run. They are empty if any node will do.
pub(super) async fn survey(app: &App, state: &State, spec: &Specification) -> (Vec<NodeId>, Findings) {
    let paths: Vec<_> = spec.placing_folders().map(str::to_owned).collect();
    if paths.is_empty() || are_in_use(state, spec, &paths) {
        return Default::default();
    }
    let nodes: Vec<&Node> = state.nodes().filter(|node| !node.is_excluded(spec)).map(AsRef::as_ref).collect();
    if nodes.len() < 2 {
        return Default::default();
    }
    let reachable: Vec<_> = nodes.iter().filter(|node| node.is_in_service()).map(|node| node.id).collect();
    let paths_to_find = &paths;
    let asked =
        stream::iter(reachable).map(|node| async move { (node, app.agents.find_folders(node, paths_to_find.clone()).await) });
    let replies: Vec<_> = asked.buffer_unordered(MAX_CONCURRENT).take_until(tokio::time::sleep(TIMEOUT)).collect().await;
    let answer = |node: &Node| replies.iter().find(|(id, _)| *id == node.id).and_then(|(_, found)| found.as_ref().ok());
    let existing: BTreeSet<_> = nodes.iter().filter_map(|node| answer(node)).flatten().map(String::as_str).collect();
    if existing.is_empty() {
        let silent: Vec<_> = nodes.iter().copied().filter(|node| answer(node).is_none()).collect();
        return (Vec::new(), without_answer(state, spec, &paths.join(", "), &silent));
    }
    let has_all =
        |node: &&Node| answer(node).is_some_and(|found| existing.iter().all(|path| found.iter().any(|one| one == path)));
    let holders: Vec<_> = nodes.iter().copied().filter(has_all).collect();
    let folders = existing.iter().copied().collect::<Vec<_>>().join(", ");
    let mut bound = bound_nodes(state, spec).filter(|id| nodes.iter().any(|node| node.id == *id));
    let loss =
        match (holders.first(), bound.find(|id| holders.iter().all(|holder| holder.id != *id)).and_then(|id| state.node(id))) {
            (None, _) => format!("no node has all of the host folders {folders}, so one of them would start empty"),
            (Some(holder), Some(own)) => {
                format!("node '{}' has the host folder {folders}, but the deployment stays on node '{}'", holder.name, own.name)
            }
            (Some(_), None) if holders.len() == nodes.len() => return Default::default(),
            (Some(_), None) => return (holders.iter().map(|holder| holder.id).collect(), Findings::default()),
        };
    (Vec::new(), starts_empty(spec, loss, "copy the files to one node, and name it in placement.nodes"))
}

/// The slots already have their nodes for these folders.
fn are_in_use(state: &State, spec: &Specification, paths: &[String]) -> bool {
    let mut homes = state.homes_named(&spec.namespace, &spec.name);
    let mut versions = state.deployments_named(&spec.namespace, &spec.name);
    homes.any(|home| home.used && paths.iter().all(|path| home.folders.contains(path)))
        || versions
            .any(|version| version.spec.placing_folders().eq(spec.placing_folders()) && state.has_running_instance(version))
}

/// The nodes with the other data and the address of the deployment.
fn bound_nodes<'a>(state: &'a State, spec: &'a Specification) -> impl Iterator<Item = NodeId> + 'a {
    let volumes = spec.named_volumes().filter_map(|(_, name)| state.volume_named(&spec.namespace, &name)?.node);
    let binds =
        |home: &&Arc<SlotHome>| home.has_anonymous_data() || (home.used && !home.folders.is_empty()) || spec.has_host_address();
    state.homes_named(&spec.namespace, &spec.name).filter(binds).map(|home| home.node).chain(volumes)
}

/// A new folder is the usual case. So a node that is known to be lost stops nothing, and neither does a silent one stop a job.
fn without_answer(state: &State, spec: &Specification, folders: &str, silent: &[&Node]) -> Findings {
    let Some(node) = silent.iter().min_by_key(|node| state.is_lost_or_removed(node.id)) else { return Findings::default() };
    let doubt = format!("the host folder {folders} starts empty, and node '{}' does not say whether it has the data", node.name);
    if spec.kind == Kind::Worker && !state.is_lost_or_removed(node.id) {
        return starts_empty(spec, doubt, "try again when the node answers, or name the nodes in placement.nodes");
    }
    Findings { consequences: Vec::new(), warnings: Warnings::of(WarningKind::Data, [doubt]) }
}

fn starts_empty(spec: &Specification, loss: String, safe_way: &str) -> Findings {
    let name = format!("{}/{}", spec.namespace, spec.name);
    Findings { consequences: vec![Consequence::new(ConsequenceKind::StartsEmpty, name, loss, safe_way)], ..Findings::default() }
}
