//! `ring events`: the timeline of workloads, nodes and user actions.

use std::time::Duration;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{EventLevel, TimelineEvent};
use ring_api::query::HistoryQuery;
use ring_types::{Span, SubjectKind, TimelineKind};

use super::past::{Selection, namespace_warnings, unknown_names};
use super::poll::poll;
use crate::error::{CliError, Exit};
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, Reply, print_or_fail, printable};
use crate::rows::event_text;
use crate::time::format_time;
use crate::value_parsers::enum_parser;

const DEFAULT_LIMIT: u32 = 100;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    selection: Selection,
    /// Only events of this node, and of instances on it
    #[arg(long)]
    node: Option<String>,
    /// Minimum level: info, warning or error
    #[arg(short, long, value_parser = enum_parser(EventLevel::ALL, EventLevel::as_str), hide_possible_values = true)]
    level: Option<EventLevel>,
    /// Number of newest events [default: 100, and all with --since]
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    /// Print new events and repetitions as they occur
    #[arg(short, long, conflicts_with = "until")]
    follow: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: EventsArgs) -> Result<Reply, CliError> {
    let (mut query, format) = (args.selection.query()?, args.output.format);
    (query.node, query.level) = (args.node, args.level);
    query.limit = args.limit.or(query.since.is_none().then_some(DEFAULT_LIMIT));
    let events = client.timeline(&query).await?;
    if args.follow {
        return follow(client, query, events, format).await;
    }
    if events.is_empty() && !format.is_for_programs() {
        let warnings = unknown_names(client, &query).await;
        return Ok(Reply::default().note("no matching events; ring keeps them for 14 days").warn(warnings));
    }
    let warnings = namespace_warnings(client, query.namespace.as_deref()).await;
    let earlier =
        (args.limit.is_none() && query.limit == Some(events.len() as u32)).then(|| "show earlier events with --since".to_owned());
    let notes = [earlier, next_step(&events)].into_iter().flatten().filter(|_| !format.is_for_programs()).collect::<Vec<_>>();
    Ok(notes.into_iter().fold(Reply::view(ListView(events), format).warn(warnings), Reply::note))
}

/// The command that shows the details of the newest fault that has some. A crash explains a problem that started around it.
fn next_step(events: &[TimelineEvent]) -> Option<String> {
    let mut faults = events.iter().rev().filter(|event| event.level > EventLevel::Info);
    let newest = faults.clone().find(|event| crash_command(event).or_else(|| route_command(event)).is_some())?;
    // Requests that fail are also slow, and their status says more.
    let newest = faults
        .clone()
        .find(|event| {
            event.subject.title == newest.subject.title && event.level == EventLevel::Error && route_command(event).is_some()
        })
        .unwrap_or(newest);
    let is_related = |event: &TimelineEvent| {
        event.subject.namespace == newest.subject.namespace && newest.at <= event.last_at + Span::seconds(60)
    };
    let crash = faults.find_map(|event| crash_command(event).filter(|_| is_related(event)));
    crash.or_else(|| route_command(newest)).map(|command| format!("next: {command}"))
}

fn crash_command(event: &TimelineEvent) -> Option<String> {
    let title = &event.subject.title;
    match (event.subject.kind.parse().ok()?, event.kind.parse().ok()?) {
        (SubjectKind::Deployment, TimelineKind::MemoryKill) => Some(format!("ring top {title} {}", since(event, 60))),
        (SubjectKind::Deployment, TimelineKind::Exit | TimelineKind::CheckFailed) => {
            Some(format!("ring logs {title} --all {} --tail 20", since(event, 2)))
        }
        _ => None,
    }
}

fn route_command(event: &TimelineEvent) -> Option<String> {
    let namespace = event.subject.namespace.as_deref()?;
    let filter = if event.level == EventLevel::Error { "--status failed" } else { "--slower 1s" };
    let is_route = event.subject.kind.parse().ok() == Some(SubjectKind::Route);
    is_route.then(|| format!("ring logs -n {namespace} --requests {filter} {}", since(event, 2)))
}

fn since(event: &TimelineEvent, minutes_before: u64) -> String {
    format!("--since '{}'", format_time(event.at - Span::seconds(minutes_before * 60)))
}

async fn follow(
    client: &Client,
    mut query: HistoryQuery,
    mut events: Vec<TimelineEvent>,
    format: Format,
) -> Result<Reply, CliError> {
    // Without an earlier event, the next request must not return those that the limit has omitted.
    query.since = query.since.or(events.is_empty().then(crate::time::now));
    query.limit = None;
    loop {
        for event in &events {
            query.after = query.after.max(Some(event.version));
            print_or_fail(&line(event, format)?)?;
        }
        // The wait replaces the default reaction to Ctrl-C.
        if tokio::time::timeout(POLL_INTERVAL, tokio::signal::ctrl_c()).await.is_ok() {
            return Ok(Reply::default().exit(Exit::Interrupted as u8));
        }
        events = poll(None, async || client.timeline(&query).await, |found, _| Ok(Some(found))).await?.unwrap_or_default();
    }
}

fn line(event: &TimelineEvent, format: Format) -> Result<String, CliError> {
    if format.is_for_programs() {
        let json = serde_json::to_string(event).map_err(|error| CliError::Format("JSON", error.to_string()))?;
        // JSON is also YAML.
        return Ok(if format == Format::Yaml { format!("- {json}") } else { json });
    }
    Ok(format!("{}  {:<7}  {}  {}", format_time(event.at), event.level, printable(&event.subject.title), event_text(event)))
}
