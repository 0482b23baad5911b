//! `ring node drain`: moves all instances off a node.

use std::collections::BTreeSet;
use std::time::Instant;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{DrainRequest, Node, NodeData, NodeDetails, NodePatch};
use ring_types::{ConsequenceKind, NodeStatus, Span};

use super::drain_volumes::move_all;
use super::node_info::{find, problem_lines};
use super::poll::poll;
use super::transfer_wait::{interruptible, time_left};
use crate::amounts::counted;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::{Reply, print_note, print_warning};
use crate::time::{format_duration, format_time};

/// `ring node drain`
#[derive(Debug, Args)]
pub(crate) struct Drain {
    /// Name or id of the node, or a unique prefix of the id
    #[arg(add = names(NamesOf::Nodes))]
    node: String,
    /// Stop the remaining instances after this time
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    deadline: Span,
    /// Stop all instances now
    #[arg(long, conflicts_with = "deadline")]
    now: bool,
    /// First move each named volume to another node, with its instances; if a move fails, the drain does not start
    #[arg(long, conflicts_with = "detach")]
    move_volumes: bool,
    /// Give up a move that stops its instances for longer [default: 2m]
    #[arg(long, value_name = "DURATION", requires = "move_volumes", conflicts_with = "detach")]
    max_downtime: Option<Span>,
    /// Do not wait for completion
    #[arg(long)]
    detach: bool,
    /// Maximum waiting time, such as 10m; the drain continues (exit code 124)
    #[arg(long, value_name = "DURATION", conflicts_with = "detach")]
    timeout: Option<Span>,
}

/// Drains a node and waits for completion.
pub(crate) async fn run(client: &Client, args: Drain) -> Result<Reply, CliError> {
    let node = find(client, &args.node).await?;
    let mut limit = args.timeout;
    if args.move_volumes {
        let begin = Instant::now();
        let moved = interruptible(move_all(client, node.id, args.max_downtime, limit)).await;
        moved.inspect_err(|_| print_note(&format!("node {} is not drained; the same command continues the moves", node.name)))?;
        limit = time_left(limit, begin);
    }
    let deadline = if args.now { Span::ZERO } else { args.deadline };
    let patch = NodePatch { drain: Some(DrainRequest { deadline: Some(deadline) }), ..NodePatch::default() };
    let details = client.patch_node_details(node.id, &patch).await?.object;
    for line in obstacles(&details, deadline) {
        print_warning(&line);
    }
    // The obstacles have named the instances that stop.
    details
        .consequences
        .iter()
        .filter(|one| one.kind != ConsequenceKind::Downtime)
        .for_each(|one| print_warning(&one.to_string()));
    let node = details.node;
    if args.detach {
        return Ok(Reply::line(format!("draining node {}: {}", node.name, remaining_instances(&node))));
    }
    let (id, name) = (node.id, node.name);
    let mut last = String::new();
    let done = poll(
        limit,
        async || client.node_details(id).await,
        |details, display| {
            let Some(drain) = details.node.drain else {
                let message = format!("the drain of node '{name}' was cancelled");
                return Err(CliError::Failed { message, details: Vec::new(), hint: None });
            };
            if drain.is_over() {
                return Ok(Some(details));
            }
            last = remaining_instances(&details.node);
            display.add_row(format!("{name}  {last}"));
            Ok(None)
        },
    );
    match done.await {
        Ok(Some(details)) => Ok(Reply::line(format!("node {name} drained")).warn(remains(&details))),
        Ok(None) => {
            let after = args.timeout.map_or_default(format_duration);
            Err(CliError::TimedOut(format!("node {name} is not drained after {after}: {last}")))
        }
        Err(CliError::Interrupted) => {
            print_note(&format!("the drain of node {name} continues; cancel it with: ring node uncordon {name}"));
            Err(CliError::Interrupted)
        }
        Err(error) => Err(error),
    }
}

/// Explains why instances cannot move or stop, with the next steps.
fn obstacles(details: &NodeDetails, deadline: Span) -> Vec<String> {
    let (node, name) = (&details.node, &details.node.name);
    let mut lines: Vec<_> = problem_lines(details).collect();
    if node.status == NodeStatus::Unreachable {
        lines.push(format!(
            "node {name} is unreachable, so it cannot stop instances; if it does not return, run: ring node lost {name}"
        ));
    }
    let used: Vec<_> = details.data.iter().filter(|data| !data.deployments.is_empty()).collect();
    if let Some(drain) = node.drain.filter(|_| !used.is_empty()) {
        let when =
            if deadline == Span::ZERO { "now".to_owned() } else { format!("at the deadline ({})", format_time(drain.deadline)) };
        let mut text = vec![format!("some instances cannot move, because their data is only on node {name}:")];
        text.extend(used.iter().map(|data| format!("  {}", data.description)));
        text.push(format!("They stop {when}, and then wait for this node. They continue after: ring node uncordon {name}"));
        if used.iter().any(|data| data.slot.is_none()) {
            text.push(format!("To move named volumes with their instances, run: ring node drain {name} --move-volumes"));
        }
        text.push("To start them on another node without their data, run after they have stopped:".to_owned());
        text.extend(empty_start_commands(&details.data).iter().map(|command| format!("  {command}")));
        lines.push(text.join("\n"));
    }
    lines
}

/// What is still on a node after its drain.
fn remains(details: &NodeDetails) -> Vec<String> {
    let node = &details.node;
    let mut lines: Vec<_> = details.data.iter().map(|data| format!("{} stays on node {}", data.description, node.name)).collect();
    // The drain does not count lost instances, but they keep their reservation.
    if node.instances > 0 {
        lines.push(format!("lost instances can still run on node {}; it stops them when it answers again", node.name));
    }
    lines
}

/// The commands that let the users of this data start without it.
pub(super) fn empty_start_commands(data: &[NodeData]) -> BTreeSet<String> {
    let commands = data.iter().flat_map(|data| {
        let slot = data.slot.map_or_default(|slot| format!(" --slot {slot}"));
        data.deployments.iter().map(move |name| format!("ring start {name} -n {} --empty{slot}", data.namespace))
    });
    commands.collect()
}

/// Describes the remaining instances.
fn remaining_instances(node: &Node) -> String {
    let Some(drain) = node.drain else { return "the drain was cancelled".to_owned() };
    format!("{} and {} left", counted(drain.workers, "instance"), counted(drain.jobs, "job"))
}
