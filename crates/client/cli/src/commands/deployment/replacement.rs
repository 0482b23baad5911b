//! Shared code of restart, rollback and promote, which replace a deployment with another version.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::ApplyReply;
use ring_types::Span;

use super::lookup::DeploymentArg;
use crate::commands::explain::summary;
use crate::commands::wait::{Until, Wait, WaitTarget};
use crate::error::CliError;
use crate::losses::print_consequences;
use crate::output::{Reply, print_data, print_warning};
use crate::time::parse_duration;

#[derive(Debug, Args)]
pub(crate) struct ReplacementArgs {
    #[command(flatten)]
    pub(crate) deployment: DeploymentArg,
    /// Wait until all instances run and are ready; fail if this is not possible
    #[arg(long)]
    wait: bool,
    /// Maximum waiting time, such as 10m; the deployment continues (exit code 124)
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "wait")]
    timeout: Option<Span>,
}

/// Prints the new version with `details` below it, and waits for it on request.
pub(crate) async fn report_replacement(
    client: &Client,
    args: &ReplacementArgs,
    reply: ApplyReply,
    details: &[String],
) -> Result<Reply, CliError> {
    print_consequences(&reply.consequences);
    let mut watched = Vec::new();
    for applied in &reply.deployments {
        let name = format!("{}/{}", applied.namespace, applied.name);
        applied.warnings.iter().for_each(|warning| print_warning(&format!("{name}: {warning}")));
        print_data(&format!("deployment {name} {} (id {})", applied.outcome, applied.id))?;
        watched.push((applied.id, name));
    }
    details.iter().try_for_each(|line| print_data(line))?;
    wait_on_request(client, args, watched).await
}

pub(super) async fn wait_on_request(
    client: &Client,
    args: &ReplacementArgs,
    watched: Vec<WaitTarget>,
) -> Result<Reply, CliError> {
    if !args.wait {
        return Ok(Reply::default());
    }
    let wait = Wait { client, until: Until::Done, timeout: args.timeout.map(Span::duration) };
    let done = wait.run(watched).await?;
    let mut reply = Reply::default();
    for deployment in &done {
        reply = reply.note(format!("deployment {}/{} {}", deployment.namespace, deployment.name, summary(deployment)));
    }
    Ok(reply)
}
