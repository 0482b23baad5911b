//! `ring node`: the nodes of the cluster.

mod prune;
mod remove;
mod show;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{Node, NodeDetails, NodePatch, NodeProblem};

use super::drain::{self, Drain};
use super::node_info::find;
use super::rebalance::{self, Rebalance};
use super::token::confirm;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::CliError;
use crate::format::{ListArgs, OutputArgs};
use crate::output::Reply;
use crate::resolve::resolve;
use crate::rows::{NodeRow, NodeView};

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
    /// Delete unused images that ring has pulled with Docker or Podman
    Prune(prune::Prune),
    /// Declare unreachable nodes or silent runtimes lost, and replace their instances now
    Lost(Lost),
    /// Admit hosts again after a restore; leave out each one that you have removed or replaced since the copy
    Admit(Admit),
    /// Remove a node from the cluster permanently; its instances count as lost
    Remove(remove::Remove),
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
pub(crate) struct Admit {
    /// Names or ids of the nodes, or unique prefixes of the ids
    #[arg(required = true, value_name = "NODE", add = names(NamesOf::Nodes))]
    nodes: Vec<String>,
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
        NodeCommandArgs::List(args) => show::list(&client.any_format(), args).await,
        NodeCommandArgs::Get(output) => {
            let row = NodeRow { details: client.own_node_details().await?, disks: Vec::new() };
            Ok(Reply::view(NodeView { row, tunnels: None }, output.format))
        }
        NodeCommandArgs::Inspect(args) => {
            let details = client.node_details(find(&client, &args.node).await?.id).await?;
            Ok(show::inspect(&client, details, args.output.format).await)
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
        NodeCommandArgs::Admit(args) => admit(&client, args).await,
        NodeCommandArgs::Drain(args) => drain::run(&client, args).await,
        NodeCommandArgs::Rebalance(args) => rebalance::run(&client, args).await,
        NodeCommandArgs::Prune(args) => prune::run(&client, args).await,
        NodeCommandArgs::Remove(args) => remove::run(&client, args).await,
        NodeCommandArgs::Uncordon(args) => {
            let patch = NodePatch { schedulable: Some(true), ..NodePatch::default() };
            patch_node(&client, &args.node, &patch, "uncordoned").await
        }
    }
}

/// Checks all nodes and asks for confirmation before it changes any of them.
async fn lost(client: &Client, args: Lost) -> Result<Reply, CliError> {
    let details = client.nodes_with_details().await?;
    let known: Vec<Node> = details.iter().map(|details| details.node.clone()).collect();
    let nodes: Vec<&Node> = args.nodes.iter().map(|reference| resolve(&known, reference)).collect::<Result<_, _>>()?;
    let subjects: Vec<String> = nodes.iter().map(|node| lost_subject(node, &details)).collect::<Result<_, _>>()?;
    let names = subjects.join(", ");
    let consequences = "workers there are replaced and jobs fail; an instance that still runs there runs twice until its node or runtime answers";
    if !args.yes && !confirm(&format!("declare {names} lost? {consequences}."))? {
        return Ok(Reply::line("nothing was changed".to_owned()));
    }
    for node in nodes {
        client.patch_node(node.id, &NodePatch { lost: true, ..NodePatch::default() }).await?;
    }
    Ok(Reply::line(format!("{names} declared lost")))
}

/// Checks all names before it changes a node.
async fn admit(client: &Client, args: Admit) -> Result<Reply, CliError> {
    let known = client.nodes().await?;
    let nodes: Vec<&Node> = args.nodes.iter().map(|reference| resolve(&known, reference)).collect::<Result<_, _>>()?;
    for node in &nodes {
        client.patch_node(node.id, &NodePatch { admit: true, ..NodePatch::default() }).await?;
    }
    let names: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    Ok(Reply::line(format!("{} admitted", names.join(", "))))
}

/// Names what `ring node lost` gives up: a silent node, or the silent runtimes of a ready node.
fn lost_subject(node: &Node, details: &[NodeDetails]) -> Result<String, CliError> {
    if node.status.is_down() {
        return Ok(node.name.clone());
    }
    let problems = details.iter().filter(|details| details.node.id == node.id).flat_map(|details| &details.problems);
    let outages = problems.filter(|problem| problem.kind == NodeProblem::RUNTIME_DOWN);
    let runtimes: Vec<_> = outages.filter_map(|problem| problem.runtime.as_deref()).collect();
    if !runtimes.is_empty() {
        return Ok(format!("the {} instances of {}", runtimes.join(" and "), node.name));
    }
    let message = format!("node '{}' is not unreachable, and none of its runtimes is recorded as down", node.name);
    let hint = Some(format!(
        "if it has just failed, try again in some seconds; otherwise run: ring node drain {0}, or: ring node remove {0}",
        node.name
    ));
    Err(CliError::Failed { message, details: Vec::new(), hint })
}

async fn patch_node(client: &Client, reference: &str, patch: &NodePatch, done: &str) -> Result<Reply, CliError> {
    let node = find(client, reference).await?;
    client.patch_node(node.id, patch).await?;
    Ok(Reply::line(format!("node {} {done}", node.name)))
}
