//! `ring deployment events`: the events of a deployment.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Deployment, DeploymentEvent, EventLevel, TimelineEvent};
use ring_api::query::{EventQuery, HistoryQuery};

use super::lookup::DeploymentArg;
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, Reply, print_or_fail};
use crate::resolve::Named as _;
use crate::rows::event_text;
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
        let mut events = client.events(deployment.id, &query).await?;
        // Programs expect the events of one version.
        if args.deployment.is_name_of(&deployment) && !args.output.format.is_for_programs() {
            events.splice(..0, of_earlier_versions(client, &deployment, args.level).await);
            events.drain(..events.len().saturating_sub(args.limit.map_or(usize::MAX, |limit| limit as usize)));
        }
        return Ok(Reply::view(ListView(events), args.output.format));
    }
    let mut events = client.follow_events(deployment.id, &query);
    while let Some(event) = events.next().await? {
        print_or_fail(&line(&event, args.output.format)?)?;
    }
    Ok(Reply::default())
}

/// Empty if the cluster has no timeline.
async fn of_earlier_versions(client: &Client, current: &Deployment, level: Option<EventLevel>) -> Vec<DeploymentEvent> {
    let mut query = HistoryQuery::default();
    (query.namespace, query.names) = (Some(current.namespace.clone()), vec![current.name.clone()]);
    (query.level, query.until) = (level, Some(current.created_at));
    let own =
        client.timeline(&query).await.unwrap_or_default().into_iter().filter(|one| one.subject.title == current.full_name());
    let convert = |mut one: TimelineEvent| DeploymentEvent {
        node: one.node.take(),
        id: 0,
        deployment_id: current.id,
        timestamp: one.at,
        level: one.level,
        message: format!("earlier version: {}", event_text(&one)),
        kind: one.kind,
        instance: None,
    };
    own.map(convert).collect()
}

/// Formats one event: JSON or YAML for programs, a line of text for people.
fn line(event: &DeploymentEvent, format: Format) -> Result<String, CliError> {
    match format {
        Format::Json => serde_json::to_string(event).map_err(|error| CliError::Format("JSON", error.to_string())),
        Format::Yaml => serde_yaml::to_string(&[event])
            .map(|text| text.trim_end().to_owned())
            .map_err(|error| CliError::Format("YAML", error.to_string())),
        Format::Table | Format::Wide | Format::Name => {
            let node = event.node.as_deref().map_or_default(|name| format!(" [{name}]"));
            Ok(format!("{} {} {}{node} {}", format_time(event.timestamp), event.level, event.kind, event.message))
        }
    }
}
