//! `ring deployment health-checks`: the results of health checks.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::HealthCheckStatus;
use ring_api::query::HealthCheckQuery;

use super::lookup::DeploymentArg;
use crate::error::CliError;
use crate::format::OutputArgs;
use crate::output::{ListView, Reply};

#[derive(Debug, Args)]
pub(crate) struct HealthChecks {
    #[command(flatten)]
    deployment: DeploymentArg,
    /// Only the last probe of each health check of each running instance
    #[arg(long)]
    latest: bool,
    /// Number of newest probes
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: HealthChecks) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    let query = HealthCheckQuery { latest: args.latest, limit: args.limit };
    let results = client.health_checks(deployment.id, query).await?;
    let mut unreachable: Vec<_> =
        results.iter().filter(|result| result.status == HealthCheckStatus::Unreachable).map(|r| r.node.as_str()).collect();
    unreachable.dedup();
    let mut reply = Reply::view(ListView(results.clone()), args.output.format);
    if deployment.health_checks.is_empty() && deployment.instances.iter().all(|instance| instance.role.is_none()) {
        reply = reply.note(format!("deployment '{}' has no health checks", deployment.name));
    }
    if !unreachable.is_empty() {
        let nodes = unreachable.join(", ");
        reply = reply.warn([format!("some probes are missing: the instances on {nodes} cannot be reached")]);
    }
    Ok(reply)
}
