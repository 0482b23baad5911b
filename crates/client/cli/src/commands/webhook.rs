//! `ring webhook`: webhooks and their deliveries.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{CreateWebhook, Delivery, DeliveryState, Redelivered};
use ring_types::{EventFilter, HookKind, WebhookFormat, WebhookId};
use tokio::time::{Instant, sleep};

use super::namespaced::for_each_id;
use super::secret::{read_file, read_stdin};
use super::watch::show_list;
use crate::amounts::counted;
use crate::completion::{NamesOf, names};
use crate::context::Context;
use crate::error::{CliError, did_you_mean};
use crate::format::{ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};
use crate::resolve::resolve;
use crate::suggest::closest_name;
use crate::value_parsers::enum_parser;

/// Longer than an attempt in progress and that of the test together.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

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
    /// Send a test event, and wait until the receiver has accepted it
    Test(WebhookRef),
    /// List pending deliveries, and dead letters with their errors
    Deliveries(Deliveries),
    /// Retry one or all dead letters of a webhook
    Redeliver(Redeliver),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Address of the receiver: http or https
    #[arg(required_unless_present = "url_file")]
    url: Option<String>,
    /// File with the address, because that of a chat is a password; '-' reads standard input
    #[arg(long, value_name = "FILE", conflicts_with = "url")]
    url_file: Option<PathBuf>,
    /// json: signed events; slack, discord or ntfy: alerts; heartbeat: one request each minute for an outside monitor
    #[arg(long, default_value = "json", value_parser = enum_parser(WebhookFormat::ALL, WebhookFormat::as_str), hide_possible_values = true)]
    format: WebhookFormat,
    /// Only events of this namespace, and those of nodes; can be repeated
    #[arg(short, long = "namespace", value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    namespaces: Vec<String>,
    /// Events to send: a kind such as deployment.scaled, a family such as node.*, or * for all events; can be repeated [default:
    /// *, and problem.* for a chat]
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
            Ok(Reply::view(ObjectView(resolve(&webhooks, &args.id)?.clone()), args.output.format))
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
            match test(&client, webhook.id).await? {
                None => Ok(Reply::line(format!("{} has accepted a test event", webhook.url))),
                Some(error) => Err(CliError::failed(
                    format!("{} has not accepted the test event: {error}", webhook.url),
                    format!("see: ring webhook deliveries {}", webhook.id),
                )),
            }
        }
        WebhookCommand::Deliveries(args) => {
            let webhooks = client.webhooks().await?;
            let found = client.deliveries(resolve(&webhooks, &args.id)?.id, args.state).await?;
            Ok(Reply::view(ListView(found), args.output.format))
        }
        WebhookCommand::Redeliver(args) => redeliver(&client, args).await,
    }
}

/// Returns the error of the first attempt.
async fn test(client: &Client, id: WebhookId) -> Result<Option<String>, CliError> {
    let earlier = client.deliveries(id, None).await?.iter().map(|one| one.number).max();
    client.test_webhook(id).await?;
    let deadline = Instant::now() + TEST_TIMEOUT;
    loop {
        let is_test = |one: &Delivery| one.kind == HookKind::Test.as_str() && Some(one.number) > earlier;
        match client.deliveries(id, None).await?.into_iter().find(is_test) {
            None => return Ok(None),
            Some(failed) if failed.attempts > 0 => return Ok(Some(failed.error)),
            Some(_) if Instant::now() > deadline => return Ok(Some("it still waits for its first attempt".to_owned())),
            Some(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn create(client: &Client, args: Create) -> Result<Reply, CliError> {
    let read = |path: &PathBuf| if path.as_os_str() == "-" { read_stdin() } else { read_file(path) };
    let url = args.url_file.as_ref().map(read).transpose()?.or(args.url).unwrap_or_default();
    let request = CreateWebhook {
        url: url.trim_start_matches('\u{feff}').trim().to_owned(),
        secret: args.secret_file.as_ref().map(read).transpose()?.or(args.secret),
        events: args.events.iter().map(ToString::to_string).collect(),
        namespaces: args.namespaces,
        format: (args.format != WebhookFormat::Json).then(|| args.format.to_string()),
    };
    let created = client.create_webhook(&request).await?.object;
    let message = format!("webhook {} created (id {})", created.url, created.id);
    if let Some(secret) = created.secret {
        return Ok(Reply::line(secret).note(format!("{message}; its secret is not shown again")));
    }
    if request.format.is_none() {
        return Ok(Reply::line(message));
    }
    // A wrong address would otherwise show only when an alert is missing.
    if let Some(error) = test(client, created.id).await? {
        client.delete_webhook(created.id).await?;
        let message = format!("no webhook was created, because {} has not accepted the test: {error}", created.url);
        return Err(CliError::failed(message, "check the address and --format"));
    }
    let mut open =
        if args.format == WebhookFormat::Heartbeat { Vec::new() } else { client.problems(None).await.unwrap_or_default() };
    open.retain(|one| {
        request.namespaces.is_empty() || one.subject.namespace.as_ref().is_none_or(|own| request.namespaces.contains(own))
    });
    let earlier = (!open.is_empty()).then(|| {
        format!(
            "the cluster already has {}; this chat gets no alert that was sent before; see: ring status",
            counted(open.len(), "problem")
        )
    });
    // The list shows only the host of a chat, so the addresses cannot be compared.
    let mut others = client.webhooks().await.unwrap_or_default().into_iter();
    let twin = others.find(|one| one.id != created.id && one.url == created.url && one.format == request.format).map(|one| {
        let id = one.id;
        format!("webhook {id} has the same host; if it has the same address, each message arrives twice until you run: ring webhook delete {id}")
    });
    Ok(Reply::line(format!("{message}; it has accepted a test")).warn(earlier).warn(twin))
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
