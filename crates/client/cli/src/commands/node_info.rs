//! Shared parts of the commands that accept or show a node.

use ring_api::client::Client;
use ring_api::model::{NetworkNode, Node, NodeDetails};

use crate::error::CliError;
use crate::resolve::resolve;

pub(super) async fn find(client: &Client, reference: &str) -> Result<Node, CliError> {
    let nodes = client.nodes().await?;
    resolve(&nodes, reference).cloned()
}

/// One sentence for each problem of a node, with the next step.
pub(super) fn problem_lines(details: &NodeDetails) -> impl Iterator<Item = String> {
    let name = &details.node.name;
    details
        .problems
        .iter()
        .map(move |problem| format!("node {name} {}: {}; {}", problem.summary, problem.message, problem.next_step))
}

pub(super) fn has_tunnel(node: &Node) -> bool {
    node.network.as_ref().is_some_and(NetworkNode::has_tunnel)
}
