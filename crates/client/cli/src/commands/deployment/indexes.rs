//! `ring deployment indexes`: the indexes of a parallel job.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_types::IndexStatus;

use super::lookup::DeploymentArg;
use crate::commands::scheduled::latest_run_or_self;
use crate::commands::watch::show_list;
use crate::error::CliError;
use crate::format::ListArgs;
use crate::output::Reply;
use crate::resolve::Named;
use crate::value_parsers::enum_parser;

#[derive(Debug, Args)]
pub(crate) struct Indexes {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Only indexes with this status
    #[arg(short, long, value_parser = enum_parser(IndexStatus::ALL, IndexStatus::as_str))]
    status: Option<IndexStatus>,
    #[command(flatten)]
    output: ListArgs,
}

pub(crate) async fn run(client: &Client, args: Indexes) -> Result<Reply, CliError> {
    let job = latest_run_or_self(client, args.deployment.find(client).await?).await?;
    check_parallel(&job, &format!("show its instances with: ring deployment inspect {}", job.full_name()))?;
    show_list(args.output, async || client.indexes(job.id, args.status).await).await
}

/// Fails with the hint if the deployment has no indexes.
pub(super) fn check_parallel(job: &Deployment, hint: &str) -> Result<(), CliError> {
    if job.indexes.is_some() {
        return Ok(());
    }
    let message = format!("deployment '{}' is not a parallel job: it has no field completions", job.full_name());
    Err(CliError::Failed { message, details: Vec::new(), hint: Some(hint.to_owned()) })
}
