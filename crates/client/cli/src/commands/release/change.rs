//! `ring release rollback`, `abort` and `promote`.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{AbortRelease, PromoteRelease, Release, ReleaseReply, RollbackRelease};
use ring_types::{ConsequenceKind, ReleaseStatus, Span};

use super::lookup::{History, ReleaseArg};
use crate::commands::explain::{succeeded, summary};
use crate::commands::plan::ChangesView;
use crate::commands::resource::Purpose;
use crate::commands::wait::{Until, Wait};
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::losses::{planned_line, print_consequences};
use crate::output::{Page, Reply, print_page, print_warning};
use crate::resolve::Named;
use crate::time::{format_time, parse_duration};

/// The arguments of all three commands.
#[derive(Debug, Args)]
struct ChangeArgs {
    #[command(flatten)]
    release: ReleaseArg,
    /// Fail with exit code 5 unless the newest release has this number
    #[arg(long, value_name = "NUMBER")]
    if_release: Option<u64>,
    /// Wait until the new instances are ready and the old ones have stopped; fail if this is not possible
    #[arg(long)]
    wait: bool,
    /// Maximum waiting time, such as 10m; the release continues (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    timeout: Option<Span>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Rollback {
    #[command(flatten)]
    change: ChangeArgs,
    /// Number of the release to restore [default: the last successful one before the current one]
    #[arg(value_name = "NUMBER")]
    to: Option<u64>,
    /// Text for the history
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// Delete the deployments that the restored release lacks, when the rollback has succeeded; their data stays
    #[arg(long)]
    prune: bool,
    /// Accept that the restored release lacks a file of the current one; the same as --accept file-omitted
    #[arg(short, long)]
    yes: bool,
    /// Show the changes without making them
    #[arg(short, long, conflicts_with = "wait")]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Abort {
    #[command(flatten)]
    change: ChangeArgs,
    /// Show the changes without making them
    #[arg(short, long, conflicts_with = "wait")]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Promote {
    #[command(flatten)]
    change: ChangeArgs,
}

impl ChangeArgs {
    /// As for a deletion, a context with a namespace selects no other one. A command for staging must not change production.
    async fn history(&self, client: &Client) -> Result<History, CliError> {
        self.release.find(client, Purpose::Delete).await
    }
}

pub(super) async fn rollback(client: &Client, args: Rollback) -> Result<Reply, CliError> {
    let history = args.change.history(client).await?;
    let mut body = RollbackRelease::default();
    (body.to, body.note, body.prune) = (args.to, args.note.unwrap_or_default(), args.prune);
    (body.if_release, body.dry_run) = (args.change.if_release, args.dry_run);
    let client = &client.clone().accepting(args.yes.then(|| ConsequenceKind::FileOmitted.into()));
    let reply = client.rollback_release(&history.newest.namespace, &history.newest.name, &body).await?;
    let heading = return_heading("rollback", &history, &reply);
    report(client, &args.change, &history, reply, heading).await
}

pub(super) async fn abort(client: &Client, args: Abort) -> Result<Reply, CliError> {
    let history = args.change.history(client).await?;
    let mut body = AbortRelease::default();
    (body.if_release, body.dry_run) = (args.change.if_release, args.dry_run);
    let reply = client.abort_release(&history.newest.namespace, &history.newest.name, &body).await?;
    let heading = return_heading("abort", &history, &reply);
    report(client, &args.change, &history, reply, heading).await
}

pub(super) async fn promote(client: &Client, args: Promote) -> Result<Reply, CliError> {
    let history = args.change.history(client).await?;
    let mut body = PromoteRelease::default();
    body.if_release = args.change.if_release;
    let reply = client.promote_release(&history.newest.namespace, &history.newest.name, &body).await?;
    let lines = reply.deployments.iter().map(|one| format!("deployment {}/{} promoted (id {})", one.namespace, one.name, one.id));
    let heading = lines.collect();
    report(client, &args.change, &history, reply, heading).await
}

/// The new release, the source and the target.
fn return_heading(action: &str, history: &History, reply: &ReleaseReply) -> Vec<String> {
    let describe = |number: u64| history.kept.iter().find(|one| one.number == number).map_or_else(|| number.to_string(), origin);
    let created = reply.release.as_ref().filter(|release| release.number != reply.from);
    let created = created.map_or_default(|release| format!(" creates release {}", release.number));
    let target = reply.to.map_or_else(|| "no release, because none has succeeded; only running updates end".to_owned(), describe);
    vec![
        format!("{action} of {}{created}", history.newest.full_name()),
        format!("  from {}", describe(reply.from)),
        format!("  to   {target}"),
    ]
}

/// `40: succeeded, created 2026-04-12 13:20:00 by alice: fix the cart`
fn origin(release: &Release) -> String {
    let author = if release.author.is_empty() { String::new() } else { format!(" by {}", release.author) };
    let note = release.note.lines().next().map_or_default(|line| format!(": {line}"));
    format!("{}: {}, created {}{author}{note}", release.number, release.status, format_time(release.created_at))
}

/// Prints the changes, and waits on request. Programs get one document after the wait, so that it has the final status.
async fn report(
    client: &Client,
    args: &ChangeArgs,
    history: &History,
    reply: ReleaseReply,
    heading: Vec<String>,
) -> Result<Reply, CliError> {
    let format = args.output.format;
    for applied in &reply.deployments {
        applied.warnings.iter().for_each(|warning| print_warning(&format!("{}/{}: {warning}", applied.namespace, applied.name)));
    }
    let mut view =
        ChangesView { heading, namespace: history.newest.namespace.clone(), changes: reply.changes.clone(), object: reply };
    if view.object.release.is_none() {
        let lines: Vec<_> = view.object.consequences.iter().map(planned_line).collect();
        return Ok(lines.into_iter().fold(Reply::view(view, format), Reply::note).note("dry run: nothing was changed"));
    }
    print_consequences(&view.object.consequences);
    if !args.wait {
        return Ok(Reply::view(view, format));
    }
    let print = |view: &ChangesView<ReleaseReply>, format: Format| print_page(&Page::of_view(view, format)?);
    if !format.is_for_programs() {
        print(&view, format)?;
    }
    let result = wait(client, args.timeout, &mut view.object).await;
    if format.is_for_programs() {
        print(&view, format)?;
    }
    result
}

/// Waits, and stores the last known state of the release in the reply.
async fn wait(client: &Client, timeout: Option<Span>, reply: &mut ReleaseReply) -> Result<Reply, CliError> {
    let timeout = timeout.map(Span::duration);
    // An abort that has nothing to restore creates no release. Its own status `aborted` is the requested result.
    let Some(release) = reply.release.as_mut().filter(|release| release.status != ReleaseStatus::Aborted) else {
        let watched: Vec<_> = reply.deployments.iter().map(|one| (one.id, format!("{}/{}", one.namespace, one.name))).collect();
        let done = Wait { client, until: Until::Done, timeout }.run(watched).await?;
        let only = done.first().filter(|_| done.len() == 1);
        return Ok(only.map_or_else(Reply::default, |one| {
            Reply::default().note(format!("deployment {} {}", one.full_name(), summary(one)))
        }));
    };
    let end = Wait { client, until: Until::Done, timeout }.run_release(release).await?;
    if let Some(last) = end.release {
        *release = last;
    }
    end.failure.map_or_else(|| Ok(Reply::default().note(succeeded(release))), Err)
}
