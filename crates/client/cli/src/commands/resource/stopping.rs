//! Waits for deployments that are deleted but still stopping, because they block the deletion of their volumes and namespace.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, Span};
use tokio::time::Instant;

use crate::commands::poll::poll;
use crate::error::{CliError, Exit};
use crate::output::{ProgressDisplay, print_note};
use crate::resolve::Named;
use crate::time::parse_duration;

/// Default waiting time in addition to the longest `stop_grace`.
const EXTRA_TIME: Span = Span::seconds(60);

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct StopTimeout {
    /// Maximum waiting time for deleted deployments that are still stopping, such as 10m (exit code 5) [default: stop_grace plus 1m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Span>,
}

impl StopTimeout {
    /// Waits until no deleted deployment of the namespace `blocks` the object. `object` is its kind and name.
    pub(crate) async fn wait(
        self,
        client: &Client,
        object: &str,
        namespace: &str,
        blocks: impl Fn(&Deployment) -> bool,
    ) -> Result<(), CliError> {
        let (namespaces, statuses) = (vec![namespace.to_owned()], vec![DeploymentStatus::Deleted]);
        let query = DeploymentQuery { namespaces, statuses, ..Default::default() };
        let begin = Instant::now();
        // The longest grace period counts even after its deployment has ended, so that the limit never shrinks.
        let mut grace: Option<Span> = None;
        let check = |mut stopping: Vec<Deployment>, display: &mut ProgressDisplay| {
            stopping.retain(|one| one.status == DeploymentStatus::Deleted && blocks(one));
            let Some(reason) = describe(&stopping) else { return Ok(Some(())) };
            let is_first = grace.is_none();
            let longest = stopping.iter().filter_map(|one| one.stop_grace).chain(grace).max().unwrap_or(Span(0));
            grace = Some(longest);
            let limit = self.timeout.unwrap_or(Span(longest.0.saturating_add(EXTRA_TIME.0)));
            if begin.elapsed() >= limit.duration() {
                return Err(not_deleted(object, &reason, Exit::Conflict));
            }
            let progress = format!("{object}: waiting at most {limit}, because {reason}");
            if display.is_visible() {
                display.add_row(progress);
            } else if is_first {
                print_note(&progress);
            }
            Ok(None)
        };
        match poll(None, async || client.deployments(&query).await, check).await {
            // A token can have the right to delete the object, but not to list deployments. The server then gives the reason.
            Err(CliError::Api(error)) if error.status() == Some(403) => Ok(()),
            // The usual message says that the operation continues, but no request was sent yet.
            Err(CliError::Interrupted) => Err(not_deleted(object, "the command was interrupted", Exit::Interrupted)),
            result => result.map(drop),
        }
    }
}

fn describe(stopping: &[Deployment]) -> Option<String> {
    let first = stopping.first()?.full_name();
    Some(match stopping.len() - 1 {
        0 => format!("the deleted deployment {first} is still stopping"),
        more => format!("the deleted deployments {first} and {more} more are still stopping"),
    })
}

fn not_deleted(object: &str, reason: &str, exit: Exit) -> CliError {
    let hint = "run the command again when the instances have ended; show them with: ring deployment list --status deleted";
    let message = format!("{object} was not deleted, because {reason}");
    CliError::WaitFailed { message, details: Vec::new(), hint: Some(hint.to_owned()), exit }
}
