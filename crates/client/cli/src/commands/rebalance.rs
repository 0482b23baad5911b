//! `ring node rebalance`: moves worker instances until they are spread evenly.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::model::{Move, MoveState, RebalanceRequest};
use ring_types::{DeploymentId, Span};

use super::poll::poll;
use crate::amounts::counted;
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, ProgressDisplay, Reply, print_note};
use crate::time::format_duration;

/// `ring node rebalance`
#[derive(Debug, Args)]
pub(crate) struct Rebalance {
    /// Show which instances would move, without moving them
    #[arg(long)]
    dry_run: bool,
    /// Instances that have not moved after this time stay on their node
    #[arg(long, value_name = "DURATION", default_value = "1h", conflicts_with = "dry_run")]
    deadline: Span,
    /// Do not wait for completion
    #[arg(long, conflicts_with = "dry_run")]
    detach: bool,
    /// Maximum waiting time, such as 10m; the migrations continue (exit code 124)
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["dry_run", "detach"])]
    timeout: Option<Span>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Starts a rebalance and waits for completion.
pub(crate) async fn run(client: &Client, args: Rebalance) -> Result<Reply, CliError> {
    let format = args.output.format;
    if args.dry_run {
        let found = client.planned_rebalance().await?;
        let busy = found.under_way.len();
        let reply = list(found.moves, format, "instances are spread evenly: nothing would move");
        return Ok(if busy > 0 {
            reply.note(format!("{} left from an earlier rebalance", count_migrations(busy)))
        } else {
            reply
        });
    }
    let started = client.rebalance(&RebalanceRequest { deadline: Some(args.deadline) }).await?;
    if args.detach {
        return Ok(list(started.under_way, format, "instances are spread evenly: nothing moves"));
    }
    // The command also waits for the remaining migrations of an earlier rebalance.
    let reasons: BTreeMap<_, _> = started.moves.iter().map(|one| (one.instance, one.why.clone())).collect();
    let mut moves = started.under_way;
    for one in &mut moves {
        one.why = reasons.get(&one.instance).cloned().flatten();
    }
    match wait(client, args.timeout, moves.len()).await {
        Ok(Some(())) => Ok(result_reply(determine_results(client, moves).await?, format)),
        Ok(None) => {
            let after = args.timeout.map_or_default(format_duration);
            let left = client.moves_under_way().await?.len();
            Err(CliError::TimedOut(format!("{} not complete after {after}", count_migrations(left))))
        }
        Err(CliError::Interrupted) => {
            print_note("the migrations continue; show the remaining ones with: ring node rebalance --dry-run");
            Err(CliError::Interrupted)
        }
        Err(error) => Err(error),
    }
}

async fn wait(client: &Client, limit: Option<Span>, all: usize) -> Result<Option<()>, CliError> {
    poll(
        limit,
        async || client.moves_under_way().await,
        |moves, display: &mut ProgressDisplay| {
            let left = moves.len();
            if left == 0 {
                return Ok(Some(()));
            }
            for one in moves.iter().filter(|one| one.state != MoveState::Waiting) {
                display.add_row(format!("{}/{}  from {} to {}  {}", one.namespace, one.name, one.from, one.to, one.state));
            }
            display.set_footer(format!("{left} of {} left", all.max(left)));
            Ok(None)
        },
    )
    .await
}

/// Determines the result of each migration. An instance that is still on its old node has stayed.
async fn determine_results(client: &Client, mut moves: Vec<Move>) -> Result<Vec<Move>, CliError> {
    let mut known: BTreeMap<DeploymentId, Vec<_>> = BTreeMap::new();
    for one in &mut moves {
        let instances = match known.entry(one.deployment) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(match client.deployment(one.deployment).await {
                Ok(deployment) => deployment.instances,
                Err(ClientError::Problem(problem)) if problem.status == 404 => Vec::new(),
                Err(error) => return Err(error.into()),
            }),
        };
        let is_live = instances.iter().any(|i| i.id == one.instance && i.status.is_live());
        one.state = if is_live { MoveState::Stayed } else { MoveState::Moved };
    }
    Ok(moves)
}

fn result_reply(moves: Vec<Move>, format: Format) -> Reply {
    let stayed = moves.iter().filter(|one| one.state == MoveState::Stayed).count();
    let summary = format!("{} moved", counted(moves.len() - stayed, "instance"));
    let any = !moves.is_empty();
    let reply = list(moves, format, "instances are spread evenly: nothing moved");
    let reply = if any { reply.note(summary) } else { reply };
    if stayed == 0 {
        return reply;
    }
    reply
        .warn([format!("{} did not move: check the events of the deployments, and rebalance again", counted(stayed, "instance"))])
}

/// Lists the migrations. People get a message instead of an empty table, and programs get an empty list.
fn list(moves: Vec<Move>, format: Format, nothing: &str) -> Reply {
    if moves.is_empty() && matches!(format, Format::Table | Format::Wide) {
        return Reply::line(nothing);
    }
    Reply::view(ListView(moves), format)
}

fn count_migrations(moves: usize) -> String {
    if moves == 1 { "1 migration is".to_owned() } else { format!("{moves} migrations are") }
}
