//! `ring deployment wait`: waits until a deployment has a status.

use clap::Args;
use ring_api::client::Client;
use ring_types::{DeploymentStatus, Span};

use super::lookup::DeploymentArg;
use crate::commands::explain::summary;
use crate::commands::scheduled::jobs_of_newest_run;
use crate::commands::wait::{Until, Wait};
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;
use crate::time::parse_duration;
use crate::value_parsers::enum_parser;

#[derive(Debug, Args)]
pub(crate) struct WaitFor {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Status to wait for [default: completed for a job, running with all replicas ready for a worker]
    #[arg(long = "for", value_name = "STATUS", value_parser = enum_parser(DeploymentStatus::ALL, DeploymentStatus::as_str), hide_possible_values = true)]
    status: Option<DeploymentStatus>,
    /// Maximum waiting time, such as 10m; the deployment continues (exit code 124) [default: unlimited with --for, else 10m
    /// without progress]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    timeout: Option<Span>,
}

pub(crate) async fn run(client: &Client, args: WaitFor) -> Result<Reply, CliError> {
    // The other statuses, such as `deleted`, are not the result of an update.
    let deployment = match args.status {
        None | Some(DeploymentStatus::Running | DeploymentStatus::Failed) => args.deployment.find_newest(client).await?,
        Some(_) => args.deployment.find(client).await?,
    };
    let until = args.status.map_or(Until::Done, Until::Status);
    let wait = Wait { client, until, timeout: args.timeout.map(Span::duration) };
    // A schedule has no result of its own.
    let asks_for_result = matches!(args.status, None | Some(DeploymentStatus::Completed));
    let mut watched = if asks_for_result { jobs_of_newest_run(client, &deployment).await? } else { Vec::new() };
    if watched.is_empty() {
        watched.push((deployment.id, deployment.full_name()));
    }
    let ended = wait.run(watched).await?;
    Ok(Reply::lines(ended.iter().map(|one| format!("deployment {} {}", one.full_name(), summary(one))).collect()))
}
