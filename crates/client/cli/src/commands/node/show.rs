//! Shows nodes with their problems, disks and tunnels.

use std::time::Duration;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Node, NodeDetails, NodeDisk, Tunnels};
use ring_types::{NodeId, NodeStatus};

use crate::commands::node_info::{has_tunnel, problem_lines};
use crate::commands::watch::show_list;
use crate::context::single_attempt;
use crate::error::CliError;
use crate::format::{Format, ListArgs};
use crate::output::{ListView, Reply};
use crate::rows::{NodeRow, NodeView};

/// Timeout for data of agents. It is short, because users often look at a node that does not answer.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) async fn list(client: &Client, args: ListArgs) -> Result<Reply, CliError> {
    let format = args.format();
    if args.watch {
        // The exact number of free bytes changes all the time, and each change would print the whole list.
        let with_disks = matches!(format, Format::Table | Format::Wide);
        return show_list(args, async || rows(client, with_disks).await).await;
    }
    let rows = rows(client, format != Format::Name).await?;
    let held = rows.iter().map(|row| &row.details.node).filter(|node| node.held);
    let mut warnings: Vec<_> =
        held.map(|node| format!("node {}: {}", node.name, node.message.as_deref().unwrap_or_default())).collect();
    warnings.extend(rows.iter().flat_map(|row| problem_lines(&row.details)));
    Ok(Reply::view(ListView(rows), format).warn(warnings))
}

pub(super) async fn inspect(client: &Client, details: NodeDetails, format: Format) -> Reply {
    let node = &details.node;
    let (disks, tunnels) = tokio::join!(disks(client, Some(node.id)), tunnels(client, node));
    Reply::view(NodeView { row: NodeRow { details, disks }, tunnels }, format)
}

async fn rows(client: &Client, with_disks: bool) -> Result<Vec<NodeRow>, ClientError> {
    let nodes = client.nodes_with_details().await?;
    let disks = if with_disks { disks(client, None).await } else { Vec::new() };
    let row = |details: NodeDetails| {
        let disks = disks.iter().filter(|disk| disk.node == details.node.name).cloned().collect();
        NodeRow { details, disks }
    };
    Ok(nodes.into_iter().map(row).collect())
}

/// Empty after an error, because the list also has to appear while agents do not answer.
async fn disks(client: &Client, node: Option<NodeId>) -> Vec<NodeDisk> {
    client.clone().with_patience(single_attempt(AGENT_TIMEOUT)).node_disks(node).await.unwrap_or_default()
}

async fn tunnels(client: &Client, node: &Node) -> Option<Tunnels> {
    if node.status != NodeStatus::Ready || !has_tunnel(node) {
        return None;
    }
    let tunnels = client.clone().with_patience(single_attempt(AGENT_TIMEOUT)).tunnels(node.id, false).await;
    let silent = |_| Tunnels { problem: Some(format!("no answer; run: ring network check {}", node.name)), ..Tunnels::default() };
    Some(tunnels.unwrap_or_else(silent))
}
