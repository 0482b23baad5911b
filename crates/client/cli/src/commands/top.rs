//! `ring top`: the usage of deployments or hosts, now or in the last week.

use std::cmp::Reverse;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{UsageHistory, UsagePoint};

use super::past::{Selection, incomplete, unknown_names};
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, ObjectView, Reply, TerminalInfo, View};
use crate::rows::UsageRow;

/// The highest number of steps in a table, so that it fits a screen.
const MAX_STEPS: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    #[command(flatten)]
    selection: Selection,
    /// Show hosts instead of deployments; NAME is then a node
    #[arg(long)]
    nodes: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: TopArgs) -> Result<Reply, CliError> {
    let mut query = args.selection.query()?;
    query.points = args.selection.name.is_some() && query.since.is_some();
    let history = if args.nodes {
        query.node = query.names.pop();
        client.host_usage_history(&query).await
    } else {
        client.usage_history(&query).await
    };
    let mut history = history?;
    history.series.sort_by_key(|series| Reverse(series.total.cpu_millis));
    let mut warnings = incomplete(&history.missing);
    if history.series.is_empty() && !args.output.format.is_for_programs() {
        warnings.extend(unknown_names(client, &query).await);
        let note = "nothing was measured for this selection; nodes take a sample every 10 seconds, and keep a week";
        return Ok(Reply::default().note(note).note("show the hosts with: ring top --nodes").warn(warnings));
    }
    let fails =
        history.series.iter().any(|one| one.total.errors * 20 > one.total.requests) && !args.output.format.is_for_programs();
    let reply = Reply::view(UsageView(history), args.output.format).warn(warnings);
    Ok(if fails {
        reply.note("the times omit requests without a response; see: ring logs NAME --requests --status failed")
    } else {
        reply
    })
}

struct UsageView(UsageHistory);

impl View for UsageView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        if format.is_for_programs() {
            return ObjectView(&self.0).render(format, terminal);
        }
        let all = &self.0.series;
        let mut tables =
            vec![ListView(all.iter().map(|series| UsageRow { series, step: None }).collect()).render(format, terminal)?];
        for series in all.iter().filter(|series| series.points.len() > 1) {
            let size = if format == Format::Wide { 1 } else { series.points.len().div_ceil(MAX_STEPS) };
            let steps: Vec<_> = series.points.chunks(size).filter_map(combined).collect();
            tables.push(
                ListView(steps.iter().map(|step| UsageRow { series, step: Some(step) }).collect()).render(format, terminal)?,
            );
        }
        Ok(tables.join("\n\n"))
    }
}

/// Percentiles cannot be averaged, so a row shows those of its worst step.
fn combined(steps: &[UsagePoint]) -> Option<UsagePoint> {
    let highest = |value: fn(&UsagePoint) -> Option<u64>| steps.iter().filter_map(value).max();
    let mut sum = *steps.iter().max_by_key(|step| step.memory_peak_bytes)?;
    let means: Vec<_> = steps.iter().filter_map(|step| step.cpu_millis).collect();
    (sum.at, sum.cpu_millis) = (steps.first()?.at, means.iter().sum::<u64>().checked_div(means.len() as u64));
    (sum.cpu_peak_millis, sum.disk_free_bytes) =
        (highest(|one| one.cpu_peak_millis), steps.iter().filter_map(|one| one.disk_free_bytes).min());
    (sum.requests, sum.errors) = (steps.iter().map(|one| one.requests).sum(), steps.iter().map(|one| one.errors).sum());
    (sum.p50_micros, sum.p99_micros) = (highest(|one| one.p50_micros), highest(|one| one.p99_micros));
    Some(sum)
}
