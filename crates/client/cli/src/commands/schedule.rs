//! `ring schedule`: scheduled jobs and their runs.

use clap::{Args, Subcommand};
use ring_api::client::Client;
use ring_api::model::{Schedule, StartRun};
use ring_types::Span;

use super::namespaced::{List, NamespaceArg};
use super::resource::{Purpose, resolve_name};
use super::run::parse_variable;
use super::scheduled::{next_run_line, start_hint};
use super::wait::wait_for_jobs;
use super::watch::show_list;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::format::{Format, ListArgs, OutputArgs};
use crate::output::{ListView, ObjectView, Page, Reply, print_data, print_page};
use crate::resolve::Named as _;
use crate::rows::RunRow;
use crate::time::parse_duration;

/// `ring schedule`
#[derive(Debug, Subcommand)]
pub(crate) enum ScheduleCommand {
    /// List scheduled jobs with their next and last runs
    #[command(visible_alias = "ls")]
    List(List),
    /// List the runs of a scheduled job with their steps, newest first
    Runs(Runs),
    /// Start a run now, even if the schedule is suspended
    Run(Run),
    /// Start no further scheduled runs; existing runs continue
    Suspend(Change),
    /// Continue a suspended schedule with its next time
    Resume(Change),
}

/// A scheduled job on the command line.
#[derive(Debug, Args)]
struct ScheduleArg {
    /// Name of the scheduled job, NAMESPACE/NAME, its id, or a unique prefix of the id
    #[arg(add = names(NamesOf::Schedules))]
    name: String,
    #[command(flatten)]
    scope: NamespaceArg,
}

impl ScheduleArg {
    async fn find(&self, client: &Client) -> Result<Schedule, CliError> {
        let all = client.schedules(self.scope.as_deref()).await?;
        resolve_name(client, &all, self.scope.as_deref(), &self.name, Purpose::Use).cloned()
    }
}

#[derive(Debug, Args)]
pub(crate) struct Runs {
    #[command(flatten)]
    schedule: ScheduleArg,
    #[command(flatten)]
    output: ListArgs,
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    #[command(flatten)]
    schedule: ScheduleArg,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("waiting").multiple(true).args(["wait", "logs"]))]
pub(crate) struct Run {
    #[command(flatten)]
    schedule: ScheduleArg,
    /// Environment variable for this run; without a value, it gets the value of this environment; can be repeated
    #[arg(short, long = "env", value_name = "KEY[=VALUE]", value_parser = parse_variable)]
    environment: Vec<(String, String)>,
    /// Wait until all steps of the run have ended; fail if one fails
    #[arg(long)]
    wait: bool,
    /// Wait, and print the output of the run
    #[arg(long, conflicts_with = "format")]
    logs: bool,
    /// Maximum waiting time, such as 10m; the run continues (exit code 124) [default: 10m without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "waiting")]
    timeout: Option<Span>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, command: ScheduleCommand) -> Result<Reply, CliError> {
    match command {
        ScheduleCommand::List(args) => list(client, args).await,
        ScheduleCommand::Runs(args) => list_runs(client, args).await,
        ScheduleCommand::Run(args) => start_run(client, args).await,
        ScheduleCommand::Suspend(args) => set_suspended(client, args, true).await,
        ScheduleCommand::Resume(args) => set_suspended(client, args, false).await,
    }
}

async fn list(client: &Client, args: List) -> Result<Reply, CliError> {
    let (is_table, mut is_empty) = (args.is_single_table(), false);
    let reply = args
        .show(client, async |namespace| client.schedules(namespace).await.inspect(|found| is_empty = found.is_empty()))
        .await?;
    let hint = "no scheduled jobs; add schedule: \"30 2 * * *\" to a job, then run: ring apply FILE";
    Ok(if is_table && is_empty { reply.note(hint) } else { reply })
}

async fn list_runs(client: &Client, args: Runs) -> Result<Reply, CliError> {
    let schedule = args.schedule.find(client).await?;
    if args.output.watch {
        let format = args.output.format();
        return show_list(args.output, async || client.schedule(schedule.id).await.map(|found| RunRow::all(found.runs, format)))
            .await;
    }
    Ok(match args.output.format() {
        Format::Name => Reply::lines(schedule.runs.iter().map(|run| format!("{}/{}", schedule.namespace, run.name)).collect()),
        Format::Table | Format::Wide if schedule.runs.is_empty() => {
            Reply::default().note(format!("no runs; {}", start_hint(&schedule.full_name()))).note(next_run_line(&schedule))
        }
        format => Reply::view(ListView(RunRow::all(schedule.runs, format)), format),
    })
}

async fn start_run(client: &Client, args: Run) -> Result<Reply, CliError> {
    let schedule = args.schedule.find(client).await?;
    let reply = client.run_schedule(schedule.id, &StartRun { environment: args.environment.into_iter().collect() }).await?;
    let watched: Vec<_> = reply.deployments.iter().map(|run| (run.id, format!("{}/{}", run.namespace, run.name))).collect();
    if args.output.format.is_for_programs() {
        print_page(&Page::of_view(&ObjectView(reply), args.output.format)?)?;
    } else {
        for (id, name) in &watched {
            print_data(&format!("run {name} created (id {id})"))?;
        }
    }
    if args.wait || args.logs { wait_for_jobs(client, watched, args.logs, args.timeout).await } else { Ok(Reply::default()) }
}

async fn set_suspended(client: &Client, args: Change, suspended: bool) -> Result<Reply, CliError> {
    let id = args.schedule.find(client).await?.id;
    let reply = if suspended { client.suspend_schedule(id).await? } else { client.resume_schedule(id).await? };
    let format = args.output.format;
    Ok(if format.is_for_programs() { Reply::view(ObjectView(reply), format) } else { Reply::line(next_run_line(&reply.object)) })
}
