//! `ring deployment`: deployments and their instances.

mod artifacts;
pub(crate) mod delete;
mod events;
pub(crate) mod exec;
mod health_checks;
mod indexes;
pub(crate) mod inspect;
mod line_prefix;
mod list;
pub(crate) mod logs;
pub(crate) mod lookup;
mod metrics;
pub(crate) mod port_forward;
mod promote;
pub(crate) mod ps;
mod replacement;
pub(crate) mod rerun;
mod restart;
mod rollback;
pub(crate) mod scale;
mod slot;
pub(crate) mod start;
pub(crate) mod stop;
mod wait_for;

use clap::{Args, Subcommand};

use self::lookup::DeploymentArg;
use crate::context::Context;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::Reply;

/// `ring deployment`
#[derive(Debug, Subcommand)]
pub(crate) enum DeploymentCommand {
    /// List deployments
    #[command(visible_alias = "ls")]
    List(list::List),
    /// Show the specification, status and instances of a deployment
    Inspect(Inspect),
    /// Stop and delete deployments
    Delete(delete::Delete),
    /// Print or search the output of deployments from all their nodes
    Logs(logs::Logs),
    /// Run a command in a running instance, and return its exit code
    Exec(exec::Exec),
    /// Show the events of a deployment
    Events(events::Events),
    /// Show the current resource usage of the instances
    Metrics(metrics::Metrics),
    /// Show the results of the health checks from all nodes
    HealthChecks(health_checks::HealthChecks),
    /// List the indexes of a parallel job with their results
    Indexes(indexes::Indexes),
    /// Download the artifacts of an ended job
    Artifacts(artifacts::Artifacts),
    /// Stop workers or cancel jobs, and keep their data and output
    Stop(stop::Stop),
    /// Start stopped workers, or slots that wait for their data
    Start(start::Start),
    /// Restart a worker, one instance at a time where possible
    Restart(restart::Restart),
    /// Run a finished job again, with the same specification
    Rerun(rerun::Rerun),
    /// Cancel a running update or canary, or return to the previous version
    Rollback(replacement::ReplacementArgs),
    /// Promote the canary of a worker, so that its update continues
    Promote(replacement::ReplacementArgs),
    /// Wait until a job has completed, or all replicas of a worker are ready
    Wait(wait_for::WaitFor),
}

#[derive(Debug, Args)]
pub(crate) struct Inspect {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Show the private values too; needs the right to change the deployment
    #[arg(long)]
    reveal: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(context: &Context, command: DeploymentCommand) -> Result<Reply, CliError> {
    let client = context.client()?;
    match command {
        DeploymentCommand::List(args) => list::run(&client, args).await,
        DeploymentCommand::Inspect(args) => {
            let found = args.deployment.find(&client).await?;
            let found = if args.reveal { client.reveal_deployment(found.id).await? } else { found };
            inspect::show(&client, found, args.output.format).await
        }
        DeploymentCommand::Delete(args) => delete::run(&client, args).await,
        DeploymentCommand::Logs(args) => logs::run(&client, args).await,
        DeploymentCommand::Exec(args) => exec::run(&client, args).await,
        DeploymentCommand::Events(args) => events::run(&client, args).await,
        DeploymentCommand::Metrics(args) => metrics::run(&client, args).await,
        DeploymentCommand::HealthChecks(args) => health_checks::run(&client, args).await,
        DeploymentCommand::Artifacts(args) => artifacts::run(&client, args).await,
        DeploymentCommand::Indexes(args) => indexes::run(&client, args).await,
        DeploymentCommand::Stop(args) => stop::run(&client, args).await,
        DeploymentCommand::Start(args) => start::run(&client, args).await,
        DeploymentCommand::Restart(args) => restart::run(&client, args).await,
        DeploymentCommand::Rerun(args) => rerun::run(&client, args).await,
        DeploymentCommand::Rollback(args) => rollback::run(&client, args).await,
        DeploymentCommand::Promote(args) => promote::run(&client, args).await,
        DeploymentCommand::Wait(args) => wait_for::run(&client, args).await,
    }
}
