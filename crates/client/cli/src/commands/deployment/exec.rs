//! `ring deployment exec`: runs a command in an instance.

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::exec::Started;
use ring_api::model::Deployment;
use ring_api::query::ExecQuery;
use ring_types::{InstanceId, InstanceState, Span};

use super::lookup::DeploymentArg;
use crate::commands::exec_session::{self, ExecEnd, OUTPUT_WINDOW};
use crate::commands::poll::poll;
use crate::error::CliError;
use crate::output::{Reply, print_note};
use crate::resolve::Named;

/// The exit code of a command whose instance has ended.
const KILLED: i32 = 137;
/// The time for the report of that end.
const REPORT_TIME: Span = Span::seconds(2);

#[derive(Debug, Args)]
pub(crate) struct Exec {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Forward standard input; otherwise, the input of the command is empty
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Run the command on a terminal with the size of this one; with -i, the command gets every key. Needs a terminal as standard
    /// input
    #[arg(short, long)]
    tty: bool,
    /// Instance: its id, a prefix of the id, or the end of the id as shown before its log lines [default: the primary, or any]
    #[arg(short, long = "container", value_name = "INSTANCE")]
    container: Option<String>,
    /// The instance of this slot, from 0
    #[arg(long, value_name = "N", conflicts_with = "container")]
    slot: Option<u32>,
    /// Program and arguments, also after --; to run them in a shell, use `sh -c '…'`
    #[arg(trailing_var_arg = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

pub(crate) async fn run(client: &Client, args: Exec) -> Result<Reply, CliError> {
    let terminal = exec_session::terminal_size(args.tty)?;
    let (deployment, container) = match args.slot {
        Some(slot) => {
            let (version, instance) = super::slot::find(client, &args.deployment.find(client).await?, slot).await?;
            (version, Some(instance.id.to_string()))
        }
        None => (args.deployment.find_running(client).await?, args.container),
    };
    let query = ExecQuery { command: args.command, container, stdin: args.stdin, terminal, window: Some(OUTPUT_WINDOW) };
    let mut session = client.exec(deployment.id, &query).await.inspect_err(|error| {
        if matches!(error, ClientError::Problem(problem) if problem.is(ErrorCode::InstanceNotRunning)) {
            print_note(&separate_job(&deployment));
        }
    })?;
    let Started { instance, node, others, input_window } = exec_session::started(&mut session).await?;
    if others > 0 {
        let more = if others == 1 { "1 more is running".to_owned() } else { format!("{others} more are running") };
        print_note(&format!("running in instance {instance} on {node}; {more}: select one with --slot or -c"));
    }
    let end = exec_session::relay(session, input_window, args.stdin, args.tty).await?;
    if matches!(end, ExecEnd::Code(KILLED)) {
        let cause = cause_of_end(client, &deployment, instance).await;
        let cause =
            cause.as_deref().unwrap_or("the command was killed, perhaps at the memory limit that it shares with the instance");
        print_note(&format!("{cause}\n{}", separate_job(&deployment)));
    }
    Ok(Reply::default().exit(end.exit_code()))
}

fn separate_job(deployment: &Deployment) -> String {
    format!("for a command with its own instance, run: ring run --from {} -it -- COMMAND", deployment.full_name())
}

/// None if the instance still runs.
async fn cause_of_end(client: &Client, deployment: &Deployment, instance: InstanceId) -> Option<String> {
    let cause = |now: Deployment| match now.instances.iter().find(|one| one.id == instance) {
        Some(one) if one.status == InstanceState::Running => None,
        _ if !now.stands() => Some("an update, a restart or a deletion has stopped it".to_owned()),
        _ if now.is_stopped() => Some("a user has stopped it".to_owned()),
        Some(one) => Some(one.exit_status.as_ref().map_or_else(|| format!("it is {}", one.status), crate::rows::exit_text)),
        None => Some("another instance has replaced it".to_owned()),
    };
    let found = match poll(Some(REPORT_TIME), async || client.deployment(deployment.id).await, |now, _| Ok(cause(now))).await {
        Err(CliError::Api(error)) if error.status() == Some(404) => Some("an update or a deletion has removed it".to_owned()),
        other => other.ok().flatten(),
    };
    found.map(|cause| format!("the command ended with instance {instance}: {cause}"))
}
