//! `ring deployment events`: the events of a deployment.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{DeploymentEvent, EventLevel};
use ring_api::query::EventQuery;

use super::lookup::DeploymentArg;
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, Reply, print_or_fail};
use crate::time::format_time;
use crate::value_parsers::enum_parser;

#[derive(Debug, Args)]
pub(crate) struct Events {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Print new events as they occur
    #[arg(short, long)]
    follow: bool,
    /// Minimum level
    #[arg(short, long, value_parser = enum_parser(EventLevel::ALL, EventLevel::as_str), hide_possible_values = true)]
    level: Option<EventLevel>,
    /// Number of newest events
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: Events) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    let query = EventQuery { level: args.level, limit: args.limit, follow: args.follow };
    if !args.follow {
        let events = client.events(deployment.id, &query).await?;
        return Ok(Reply::view(ListView(events), args.output.format));
    }
    let mut events = client.follow_events(deployment.id, &query);
    while let Some(event) = events.next().await? {
        print_or_fail(&line(&event, args.output.format)?)?;
    }
    Ok(Reply::default())
}

/// Formats one event: JSON or YAML for programs, a line of text for people.
fn line(event: &DeploymentEvent, format: Format) -> Result<String, CliError> {
    match format {
        Format::Json => serde_json::to_string(event).map_err(|error| CliError::Format("JSON", error.to_string())),
        Format::Yaml => serde_yaml::to_string(&[event])
            .map(|text| text.trim_end().to_owned())
            .map_err(|error| CliError::Format("YAML", error.to_string())),
        Format::Table | Format::Wide | Format::Name => {
            let node = event.node.as_deref().map(|name| format!(" [{name}]")).unwrap_or_default();
            Ok(format!("{} {} {}{node} {}", format_time(event.timestamp), event.level, event.kind, event.message))
        }
    }
}
