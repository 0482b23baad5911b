//! `ring node prune`: deletes unused images.

use clap::Args;
use futures::{StreamExt as _, stream};
use ring_api::client::{Client, ClientError};
use ring_api::model::{Node, PruneImages, PrunedImage, PrunedImages};
use ring_types::NodeStatus;
use serde::Serialize;

use crate::amounts::{counted, format_bytes};
use crate::commands::token::confirm;
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit};
use crate::format::{Format, OutputArgs};
use crate::output::{Cell, ListView, Reply, Row, print_note};
use crate::resolve::resolve;

/// Number of nodes that clean up at the same time.
const MAX_CONCURRENT: usize = 16;

/// `ring node prune`
#[derive(Debug, Args)]
pub(crate) struct Prune {
    /// Name or id of the node, or a unique prefix of the id [default: all nodes]
    #[arg(add = names(NamesOf::Nodes))]
    node: Option<String>,
    /// Only list the images
    #[arg(long)]
    dry_run: bool,
    /// Also delete the versions for rollbacks, and unrecorded images of the repositories that ring pulls from
    #[arg(long)]
    all: bool,
    /// Do not ask for confirmation of unrecorded images
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct ImageRow {
    node: String,
    #[serde(flatten)]
    image: PrunedImage,
}

impl Row for ImageRow {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Node", false), ("Runtime", false), ("Name", false), ("Size", false), ("Last used", false)];

    fn cells(&self) -> Vec<Cell> {
        let image = &self.image;
        vec![
            self.node.as_str().into(),
            image.runtime.as_str().into(),
            Cell::keep_start(&image.name),
            format_bytes(image.size_bytes).into(),
            image.last_used.map_or_else(|| "no record".into(), Cell::time),
        ]
    }
}

/// The results of all nodes.
#[derive(Default)]
struct Outcome {
    rows: Vec<ImageRow>,
    count: u32,
    freed: u64,
    errors: Vec<String>,
}

pub(super) async fn run(client: &Client, args: Prune) -> Result<Reply, CliError> {
    let known = client.nodes().await?;
    let nodes = match &args.node {
        Some(reference) => vec![resolve(&known, reference)?],
        None => known.iter().collect(),
    };
    let mut request = PruneImages::default();
    (request.all, request.dry_run) = (args.all, true);
    if args.all && !args.dry_run && !args.yes && !confirm_unrecorded(&prune_all(client, &nodes, request).await?)? {
        return Ok(Reply::line("nothing was changed".to_owned()));
    }
    request.dry_run = args.dry_run;
    let Outcome { rows, count, freed, errors } = prune_all(client, &nodes, request).await?;
    let images = counted(count, "unused image");
    let summary = match (count, args.dry_run) {
        (0, _) if !args.all => "no image to delete; --all includes the versions for rollbacks and unrecorded images".to_owned(),
        (0, _) => "no image to delete".to_owned(),
        (_, true) => format!("{images} would be deleted"),
        (_, false) => format!("{images} deleted, {} freed", format_bytes(freed)),
    };
    let format = args.output.format;
    let is_empty_table = rows.is_empty() && matches!(format, Format::Table | Format::Wide);
    let reply = if is_empty_table { Reply::default() } else { Reply::view(ListView(rows), format) };
    let exit = if errors.is_empty() { Exit::Ok } else { Exit::General };
    Ok(reply.note(summary).warn(errors).exit(exit as u8))
}

/// Another program can have pulled an image without a record.
fn confirm_unrecorded(planned: &Outcome) -> Result<bool, CliError> {
    let unrecorded: Vec<_> = planned.rows.iter().filter(|row| row.image.last_used.is_none()).collect();
    // The unrecorded images come last, so a shortened list or a failed node can hide them.
    if unrecorded.is_empty() && planned.errors.is_empty() && planned.rows.len() == planned.count as usize {
        return Ok(true);
    }
    for row in unrecorded {
        print_note(&format!("{}: {}", row.node, row.image.name));
    }
    confirm("also delete images that ring has no record of? An older release or another program has pulled them.")
}

/// One failed node does not stop the others. Missing permissions do.
async fn prune_all(client: &Client, nodes: &[&Node], request: PruneImages) -> Result<Outcome, CliError> {
    let (ready, silent): (Vec<&Node>, Vec<&Node>) = nodes.iter().partition(|node| node.status == NodeStatus::Ready);
    let errors = silent.iter().map(|node| format!("node {} was skipped, because it is not ready", node.name)).collect();
    let mut outcome = Outcome { errors, ..Outcome::default() };
    let requests = stream::iter(ready).map(async |node| (node, prune_node(client, node, request).await));
    for (node, result) in requests.buffered(MAX_CONCURRENT).collect::<Vec<_>>().await {
        match result {
            Ok(pruned) => {
                outcome.count += pruned.count;
                outcome.freed += pruned.freed_bytes;
                outcome.errors.extend(pruned.errors.iter().map(|error| format!("node {}: {error}", node.name)));
                outcome.rows.extend(pruned.images.into_iter().map(|image| ImageRow { node: node.name.clone(), image }));
            }
            Err(error) if nodes.len() == 1 || matches!(error.status(), Some(401 | 403)) => return Err(error.into()),
            Err(error) => outcome.errors.push(error.to_string()),
        }
    }
    Ok(outcome)
}

async fn prune_node(client: &Client, node: &Node, mut request: PruneImages) -> Result<PrunedImages, ClientError> {
    loop {
        // The node delays the reply while the clean-up runs, so the loop needs no pause.
        let progress = client.prune_images(node.id, &request).await?;
        if progress.done {
            return Ok(progress);
        }
        request.follow = Some(progress.id);
    }
}
