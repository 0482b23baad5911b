//! `ring node`: the nodes of the cluster.

use std::time::Duration;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{Node, NodePatch, Tunnels};
use ring_types::NodeStatus;
use serde::Serialize;

use super::drain::{self, Drain};
use super::network::check::has_tunnel;
use super::rebalance::{self, Rebalance};
use super::token::confirm;
use super::watch::show_list;
use crate::completion::{NamesOf, names};
use crate::context::{Context, single_attempt};
use crate::error::CliError;
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply, print_note};
use crate::resolve::resolve;

/// `ring node`
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommandArgs {
    /// List nodes
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a node
    Inspect(Inspect),
    /// Show the node on the host of the control node that handles this request
    Get(OutputArgs),
    /// Set labels (KEY=VALUE) or remove them (KEY-)
    Label(Label),
    /// Exclude a node from new placements; its instances keep running
    Cordon(Id),
    /// Allow new placements on a node, and cancel its drain
    Uncordon(Id),
    /// Move all workers off a node and let its jobs finish
    Drain(Drain),
    /// Rebalance worker instances across nodes
    Rebalance(Rebalance),
    /// Declare unreachable nodes lost, and replace their instances now
    Lost(Lost),
    /// Remove a node from the cluster permanently; its instances count as lost
    Remove(Id),
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    /// Name or id of the node, or a unique prefix of the id
    #[arg(add = names(NamesOf::Nodes))]
    node: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Id {
    /// Name or id of the node, or a unique prefix of the id
    #[arg(add = names(NamesOf::Nodes))]
    node: String,
}

#[derive(Debug, Args)]
pub(crate) struct Lost {
    /// Names or ids of the nodes, or unique prefixes of the ids
    #[arg(required = true, value_name = "NODE", add = names(NamesOf::Nodes))]
    nodes: Vec<String>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Label {
    /// Name or id of the node, or a unique prefix of the id
    #[arg(add = names(NamesOf::Nodes))]
    node: String,
    /// KEY=VALUE sets a label, KEY- removes it
    #[arg(required = true, value_name = "KEY=VALUE|KEY-", value_parser = parse_label_change)]
    labels: Vec<(String, Option<String>)>,
}

fn parse_label_change(text: &str) -> Result<(String, Option<String>), String> {
    if let Ok((key, value)) = crate::value_parsers::key_value(text) {
        return Ok((key, Some(value)));
    }
    match text.strip_suffix('-') {
        Some(key) if !key.is_empty() => Ok((key.to_owned(), None)),
        _ => Err("expected KEY=VALUE or KEY-".to_owned()),
    }
}

pub(crate) async fn run(context: &Context, command: NodeCommandArgs) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        NodeCommandArgs::List(args) if args.watch => show_list(args, async || client.nodes().await).await,
        NodeCommandArgs::List(args) => {
            let nodes = client.nodes().await?;
            nodes.iter().filter(|node| node.held).for_each(|node| {
                print_note(&format!("node {}: {}", node.name, node.message.as_deref().unwrap_or_default()));
            });
            Ok(Reply::view(ListView(nodes), args.format()))
        }
        NodeCommandArgs::Get(output) => Ok(Reply::view(ObjectView(client.own_node().await?), output.format)),
        NodeCommandArgs::Inspect(args) => {
            let node = client.node(find(&client, &args.node).await?.id).await?;
            Ok(Reply::view(ObjectView(with_tunnels(client, node).await), args.output.format))
        }
        NodeCommandArgs::Label(args) => {
            let patch = NodePatch { labels: args.labels.into_iter().collect(), ..NodePatch::default() };
            patch_node(&client, &args.node, &patch, "labelled").await
        }
        NodeCommandArgs::Cordon(args) => {
            let patch = NodePatch { schedulable: Some(false), ..NodePatch::default() };
            patch_node(&client, &args.node, &patch, "cordoned").await
        }
        NodeCommandArgs::Lost(args) => lost(&client, args).await,
        NodeCommandArgs::Drain(args) => drain::run(&client, args).await,
        NodeCommandArgs::Rebalance(args) => rebalance::run(&client, args).await,
        NodeCommandArgs::Remove(args) => {
            let node = find(&client, &args.node).await?;
            client.remove_node(node.id).await?;
            Ok(Reply::line(format!("node {} removed", node.name)))
        }
        NodeCommandArgs::Uncordon(args) => {
            let patch = NodePatch { schedulable: Some(true), ..NodePatch::default() };
            patch_node(&client, &args.node, &patch, "uncordoned").await
        }
    }
}

/// A node with the current state of its tunnels.
#[derive(Serialize)]
struct NodeDetails {
    #[serde(flatten)]
    node: Node,
    #[serde(skip_serializing_if = "Option::is_none")]
    tunnels: Option<Tunnels>,
}

/// The timeout is short, because users often inspect a node that does not answer.
async fn with_tunnels(client: Client, node: Node) -> NodeDetails {
    if node.status != NodeStatus::Ready || !has_tunnel(&node) {
        return NodeDetails { node, tunnels: None };
    }
    let tunnels = client.with_patience(single_attempt(Duration::from_secs(2))).tunnels(node.id, false).await;
    let silent = |_| Tunnels { problem: Some(format!("no answer; run: ring network check {}", node.name)), ..Tunnels::default() };
    NodeDetails { tunnels: Some(tunnels.unwrap_or_else(silent)), node }
}

/// Checks all nodes and asks for confirmation before it changes any of them.
async fn lost(client: &Client, args: Lost) -> Result<Reply, CliError> {
    let known = client.nodes().await?;
    let nodes: Vec<&Node> = args.nodes.iter().map(|reference| resolve(&known, reference)).collect::<Result<_, _>>()?;
    if let Some(node) = nodes.iter().find(|node| matches!(node.status, NodeStatus::Ready | NodeStatus::Joining)) {
        let message = format!("node '{}' is not unreachable", node.name);
        let hint = Some(format!("drain it with: ring node drain {0}, or remove it with: ring node remove {0}", node.name));
        return Err(CliError::Failed { message, details: Vec::new(), hint });
    }
    let names = nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let consequences =
        "workers there are replaced and jobs fail; an instance that still runs there runs twice until its node reconnects";
    if !args.yes && !confirm(&format!("declare {names} lost? {consequences}."))? {
        return Ok(Reply::line("nothing was changed".to_owned()));
    }
    for node in nodes {
        client.patch_node(node.id, &NodePatch { lost: true, ..NodePatch::default() }).await?;
    }
    Ok(Reply::line(format!("{names} declared lost")))
}

pub(super) async fn find(client: &Client, reference: &str) -> Result<Node, CliError> {
    let nodes = client.nodes().await?;
    resolve(&nodes, reference).cloned()
}

async fn patch_node(client: &Client, reference: &str, patch: &NodePatch, done: &str) -> Result<Reply, CliError> {
    let node = find(client, reference).await?;
    client.patch_node(node.id, patch).await?;
    Ok(Reply::line(format!("node {} {done}", node.name)))
}
