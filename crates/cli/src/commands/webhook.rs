//! `ring webhook`: webhooks and their deliveries.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{CreateWebhook, DeliveryState, Redelivered};
use ring_types::EventFilter;

use super::namespaced::for_each_id;
use super::secret::{read_file, read_stdin};
use super::watch::show_list;
use crate::amounts::counted;
use crate::context::Context;
use crate::error::{CliError, did_you_mean};
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};
use crate::resolve::resolve;
use crate::suggest::closest_name;
use crate::value_parsers::enum_parser;

/// `ring webhook`
#[derive(Debug, Subcommand)]
pub(crate) enum WebhookCommand {
    /// Create a webhook; a generated secret is shown once, and alone on standard output
    Create(Create),
    /// List webhooks and the state of their deliveries, without their secrets
    #[command(visible_alias = "ls")]
    List(ListArgs),
    /// Show a webhook
    Inspect(Inspect),
    /// Delete a webhook and its pending deliveries
    Delete(Delete),
    /// Send a test event
    Test(WebhookRef),
    /// List pending deliveries, and dead letters with their errors
    Deliveries(Deliveries),
    /// Retry one or all dead letters of a webhook
    Redeliver(Redeliver),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Address of the receiver: http or https
    url: String,
    /// Events to send: a kind such as deployment.scaled, a family such as node.*, or * for all events; can be repeated [default:
    /// *]
    #[arg(short, long = "event", value_name = "KIND", value_parser = parse_event_filter)]
    events: Vec<EventFilter>,
    /// Secret that signs the events; without this option and --secret-file, ring generates one
    #[arg(short, long, conflicts_with = "secret_file", allow_hyphen_values = true)]
    secret: Option<String>,
    /// File with the exact secret; '-' reads standard input
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    /// Id of the webhook, a unique prefix of the id, or the address
    id: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WebhookRef {
    /// Id of the webhook, a unique prefix of the id, or the address
    id: String,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Ids, unique prefixes of ids, or addresses
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Deliveries {
    /// Id of the webhook, a unique prefix of the id, or the address
    id: String,
    /// Only deliveries in this state
    #[arg(long, value_name = "pending|dead", value_parser = enum_parser(DeliveryState::ALL, DeliveryState::as_str), hide_possible_values = true)]
    state: Option<DeliveryState>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Redeliver {
    /// Id of the webhook, a unique prefix of the id, or the address
    id: String,
    /// Ids of dead letters, or unique prefixes of the ids [default: all dead letters]
    #[arg(value_name = "DELIVERY")]
    deliveries: Vec<String>,
}

/// Parses an event filter. The error for an unknown filter contains the closest known one.
fn parse_event_filter(text: &str) -> Result<EventFilter, String> {
    text.parse().map_err(|error| format!("{error}{}", did_you_mean(closest_name(text, EventFilter::known()).as_deref())))
}

pub(crate) async fn run(context: &Context, command: WebhookCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        WebhookCommand::Create(args) => create(&client, args).await,
        WebhookCommand::List(args) => show_list(args, async || client.webhooks().await).await,
        WebhookCommand::Inspect(args) => {
            let webhooks = client.webhooks().await?;
            let webhook = client.webhook(resolve(&webhooks, &args.id)?.id).await?;
            Ok(Reply::view(ObjectView(webhook), args.output.format))
        }
        WebhookCommand::Delete(args) => {
            let webhooks = client.webhooks().await?;
            for_each_id(&args.ids, async |id| {
                let webhook = resolve(&webhooks, id)?;
                client.delete_webhook(webhook.id).await?;
                Ok(format!("webhook {} deleted", webhook.url))
            })
            .await
        }
        WebhookCommand::Test(args) => {
            let webhooks = client.webhooks().await?;
            let webhook = resolve(&webhooks, &args.id)?;
            client.test_webhook(webhook.id).await?;
            let next = format!("show the result with: ring webhook deliveries {}", webhook.id);
            Ok(Reply::line(format!("sending a test event to {}", webhook.url)).note(next))
        }
        WebhookCommand::Deliveries(args) => {
            let webhooks = client.webhooks().await?;
            let found = client.deliveries(resolve(&webhooks, &args.id)?.id, args.state).await?;
            Ok(Reply::view(ListView(found), args.output.format))
        }
        WebhookCommand::Redeliver(args) => redeliver(&client, args).await,
    }
}

async fn create(client: &Client, args: Create) -> Result<Reply, CliError> {
    let secret = match (args.secret, &args.secret_file) {
        (Some(secret), _) => Some(secret),
        (None, Some(path)) if path.as_os_str() != "-" => Some(read_file(path)?),
        (None, Some(_)) => Some(read_stdin()?),
        (None, None) => None,
    };
    let events = args.events.iter().map(ToString::to_string).collect();
    let created = client.create_webhook(&CreateWebhook { url: args.url, events, secret }).await?.object;
    let message = format!("webhook {} created (id {})", created.url, created.id);
    Ok(match created.secret {
        Some(secret) => Reply::line(secret).note(format!("{message}; its secret is not shown again")),
        None => Reply::line(message),
    })
}

async fn redeliver(client: &Client, args: Redeliver) -> Result<Reply, CliError> {
    let webhooks = client.webhooks().await?;
    let webhook = resolve(&webhooks, &args.id)?;
    if args.deliveries.is_empty() {
        let Redelivered { redelivered, .. } = client.redeliver_all(webhook.id).await?;
        return Ok(Reply::line(format!("retrying {} to {}", counted(redelivered, "dead letter"), webhook.url)));
    }
    let dead = client.deliveries(webhook.id, Some(DeliveryState::Dead)).await?;
    for_each_id(&args.deliveries, async |id| {
        let delivery = resolve(&dead, id)?;
        client.redeliver(webhook.id, delivery.id).await?;
        Ok(format!("retrying delivery {}", delivery.id))
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_filter_is_reported_with_a_suggestion() {
        assert_eq!(parse_event_filter("deployment.scaled").unwrap().to_string(), "deployment.scaled");
        let error = parse_event_filter("deployment.status_change").unwrap_err();
        assert!(error.ends_with("; did you mean 'deployment.status_changed'?"), "{error}");
        assert!(error.starts_with("'deployment.status_change' is not one of deployment.status_changed, "), "{error}");
    }
}
