//! `ring deployment logs`: the output of the instances of deployments.

pub(crate) mod printer;
mod requests;
mod search;

use std::collections::BTreeMap;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Deployment, LogGap, LogItem};
use ring_api::query::{LogQuery, LogSearchQuery, StatusRange};
use ring_types::{DeploymentId, InstanceId, InstanceState, Kind, Span, Timestamp};

use super::indexes::check_parallel;
use super::line_prefix::LinePrefix;
use super::lookup::{find, find_in};
use crate::commands::namespaced::NamespaceArg;
use crate::commands::scheduled::latest_run_or_self;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::{Reply, is_stdout_terminal, print_warning, stdout_info};
use crate::resolve::Named;
use crate::time::{parse_duration, parse_since};
use printer::{Printer, gap_message};
use search::Targets;

#[derive(Debug, Args)]
pub(crate) struct Logs {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids [default: all deployments of the namespace that -n names]
    #[arg(value_name = "NAME", required_unless_present = "namespace", add = names(NamesOf::Deployments))]
    deployments: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Print new lines of one deployment as they are written
    #[arg(short, long, conflicts_with_all = ["all", "until", "grep"])]
    follow: bool,
    /// Also print the archived output of removed instances, earlier versions and deleted deployments
    #[arg(long)]
    all: bool,
    /// Number of last lines of each instance
    #[arg(long, value_name = "N")]
    tail: Option<u32>,
    /// Only lines since this time: a duration such as 10m, a local time such as '2026-12-18 15:15:18', or an RFC 3339 time
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
    since: Option<Timestamp>,
    /// Only lines before this time, in the formats of --since
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
    until: Option<Timestamp>,
    /// Only lines that contain a match of this regular expression; (?i) at its start ignores case
    #[arg(long, value_name = "PATTERN", allow_hyphen_values = true)]
    grep: Option<String>,
    /// Print the time before each line, as RFC 3339 in UTC
    #[arg(short, long)]
    timestamps: bool,
    /// Only this instance: its id, a prefix of the id, or the end of the id as shown before each line
    #[arg(short, long = "container", value_name = "INSTANCE")]
    container: Option<String>,
    /// Only this index of a parallel job, with all its attempts
    #[arg(long, value_name = "N", conflicts_with = "container")]
    index: Option<u32>,
    /// Only this slot of a worker, from 0, with all its instances
    #[arg(long, value_name = "N", conflicts_with_all = ["container", "index", "delete", "requests"])]
    slot: Option<u32>,
    /// Write the bytes that the runtime has stored even to a terminal, without the name of the instance before each line
    #[arg(long)]
    raw: bool,
    /// Delete the archived output instead of printing it; the output of existing instances stays
    #[arg(long, conflicts_with_all = ["follow", "tail", "since", "until", "grep", "timestamps", "container", "index", "raw"])]
    delete: bool,
    /// Print the requests of the routes from all ingress nodes; --tail counts all together, --grep searches
    /// "METHOD HOST/PATH CLIENT", and --raw prints JSON
    #[arg(long, conflicts_with_all = ["follow", "all", "container", "index", "delete"])]
    requests: bool,
    /// Only requests that took at least this time
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "requests")]
    slower: Option<Span>,
    /// Only requests with this status, such as 502 or 5xx; failed adds 499, cut responses and failed TCP connections to 5xx
    #[arg(long, requires = "requests")]
    status: Option<StatusRange>,
}

impl Logs {
    fn printer(&self, prefix: Option<LinePrefix>) -> Printer {
        Printer::new(prefix, is_stdout_terminal() && !self.raw).with_timestamps(self.timestamps)
    }
}

pub(crate) async fn run(client: &Client, args: Logs) -> Result<Reply, CliError> {
    let namespace = args.scope.as_deref();
    if args.requests {
        let mut query = crate::commands::past::period(args.since, args.until)?;
        (query.slower, query.status, query.limit, query.grep) = (args.slower, args.status, args.tail, args.grep);
        return requests::run(client, (namespace, &args.deployments), query, args.raw).await;
    }
    if args.delete {
        return Targets::for_deletion(client, namespace, &args.deployments).await?.delete(client).await;
    }
    let is_search = args.all || args.until.is_some() || args.grep.is_some();
    match args.deployments.as_slice() {
        [reference] if !is_search => {
            let deployment = latest_run_or_self(client, find_in(client, namespace, reference).await?).await?;
            match args.slot {
                Some(slot) if !args.follow => stream(client, super::slot::find(client, &deployment, slot).await?.0, &args).await,
                _ => stream(client, deployment, &args).await,
            }
        }
        _ if args.follow => Err(CliError::Usage("--follow needs the name of exactly one deployment".to_owned())),
        _ => search_output(client, &args).await,
    }
}

async fn search_output(client: &Client, args: &Logs) -> Result<Reply, CliError> {
    if args.since.zip(args.until).is_some_and(|(since, until)| until <= since) {
        return Err(CliError::Usage("--until must be later than --since, as in: --since 2d --until 1d".to_owned()));
    }
    let targets = Targets::for_search(client, args.scope.as_deref(), &args.deployments, args.all).await?;
    let mut query = LogSearchQuery::default();
    (query.all, query.since, query.until, query.tail, query.index) =
        (args.all, args.since, args.until, args.tail, args.index.or(args.slot));
    query.grep.clone_from(&args.grep);
    query.container.clone_from(&args.container);
    if let Some(deployment) = targets.only().filter(|_| args.index.is_some()) {
        check_parallel(deployment, "omit --index")?;
    }
    let several = args.container.is_none()
        && targets.only().is_none_or(|deployment| args.index.is_none() && count_instances(deployment, false) > 1);
    let mut printer = args.printer(None);
    let searched = targets.search(client, query, (!args.raw).then_some(several), &mut printer).await;
    printer.finish()?;
    searched
}

/// Prints the output of the existing instances of one deployment.
async fn stream(client: &Client, deployment: Deployment, args: &Logs) -> Result<Reply, CliError> {
    if args.index.is_some() {
        check_parallel(&deployment, "omit --index")?;
    }
    let query = LogQuery {
        tail: args.tail,
        since: args.since,
        container: args.container.clone(),
        index: args.index.or(args.slot),
        follow: args.follow,
    };
    let several = query.container.is_none() && args.slot.is_none() && count_instances(&deployment, args.follow) > 1;
    let prefix = (!args.raw && args.index.is_none()).then(|| LinePrefix::new(&deployment.name, several, stdout_info().colour));
    let mut printer = args.printer(prefix);
    let read = read(client, &deployment, &query, &mut printer).await;
    // Output that arrived before an error is printed before the error.
    printer.finish()?;
    read
}

/// The number of instances that have output or will have some.
fn count_instances(deployment: &Deployment, follow: bool) -> usize {
    let ran = |state| (InstanceState::Starting..InstanceState::Removed).contains(&state);
    let ran = deployment.instances.iter().filter(|instance| instance.started_at.is_some() && ran(instance.status)).count();
    if follow { deployment.desired_replicas as usize } else { ran }
}

/// Followed instances without available output.
#[derive(Default)]
struct Gaps {
    open: BTreeMap<InstanceId, LogGap>,
    /// Whether any line has arrived.
    any: bool,
}

impl Gaps {
    /// Returns a message for an instance without output. Further control nodes can report the same gap, so each message appears
    /// once until the instance has output again.
    fn record_gap(&mut self, gap: &LogGap) -> Option<String> {
        let earlier = self.open.insert(gap.instance, gap.clone());
        earlier.is_none_or(|earlier| earlier.deleted != gap.deleted).then(|| gap_message(gap))
    }

    fn record_line(&mut self, of: InstanceId) {
        self.any = true;
        self.open.remove(&of);
    }

    /// Returns the result of the command. It is an error if no instance had any output, and a later attempt may find some.
    fn finish(self) -> Result<Reply, CliError> {
        match self.open.into_values().find(|gap| !gap.deleted) {
            Some(gap) if !self.any => Err(CliError::Failed {
                message: gap_message(&gap),
                details: Vec::new(),
                hint: Some("show the status of the nodes with: ring node list".to_owned()),
            }),
            _ => Ok(Reply::default()),
        }
    }
}

/// Reads the output to its end. If a control node fails and another version has replaced the deployment since then, it follows
/// the new version.
async fn read(client: &Client, deployment: &Deployment, query: &LogQuery, printer: &mut Printer) -> Result<Reply, CliError> {
    let (mut id, mut has_started) = (deployment.id, false);
    let mut lines = client.output(id, query);
    let mut gaps = Gaps::default();
    loop {
        match printer.flush_while_waiting(lines.next()).await? {
            Ok(Some(LogItem::Line(line))) => {
                gaps.record_line(line.instance);
                printer.line_after_warning(line)?;
            }
            Ok(Some(LogItem::Gap(gap))) => gaps.record_gap(&gap).iter().for_each(|text| print_warning(text)),
            Ok(None) => return gaps.finish(),
            Err(error) if has_started && query.follow && error.status() == Some(404) => {
                let Some(next) = successor(client, deployment, id).await else { return gaps.finish() };
                id = next;
                client.follow_logs_on(&mut lines, id, query);
            }
            Err(error) => return Err(error.into()),
        }
        has_started = true;
    }
}

/// The current deployment with this name, if it is another one.
async fn successor(client: &Client, deployment: &Deployment, deleted: DeploymentId) -> Option<DeploymentId> {
    let next = find(client, &deployment.full_name()).await.ok()?;
    (next.id != deleted && deployment.kind == Kind::Worker).then_some(next.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(instance: u128) -> LogGap {
        let reason = "its node is not connected".to_owned();
        LogGap { instance: InstanceId(uuid::Uuid::from_u128(instance)), node: "host-2".to_owned(), reason, deleted: false }
    }

    #[test]
    fn an_unreachable_instance_is_reported_once_per_outage() {
        let mut gaps = Gaps::default();
        let text = "no output of instance 00000000-0000-0000-0000-000000000001 on node 'host-2': its node is not connected";
        assert_eq!(gaps.record_gap(&gap(1)).as_deref(), Some(text));
        assert_eq!(gaps.record_gap(&gap(1)), None, "the same gap from another control node");
        assert!(gaps.record_gap(&gap(2)).is_some());
        gaps.record_line(gap(1).instance);
        assert!(gaps.record_gap(&gap(1)).is_some());
        assert!(gaps.finish().is_ok(), "there was a line");
    }

    #[test]
    fn gaps_without_any_output_are_an_error() {
        assert!(Gaps::default().finish().is_ok());
        let mut gaps = Gaps::default();
        gaps.record_gap(&gap(1));
        assert_eq!(gaps.finish().err().map(|error| error.to_string()), Some(gap_message(&gap(1))));
    }
}
