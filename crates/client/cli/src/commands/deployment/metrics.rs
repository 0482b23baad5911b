//! `ring deployment metrics`: the resource usage of instances.

use clap::Args;
use ring_api::client::Client;

use super::lookup::DeploymentArg;
use crate::error::CliError;
use crate::format::{Format, OutputArgs};
use crate::output::{ListView, ObjectView, Reply};

#[derive(Debug, Args)]
pub(crate) struct Metrics {
    #[command(flatten)]
    deployment: DeploymentArg,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(client: &Client, args: Metrics) -> Result<Reply, CliError> {
    let deployment = args.deployment.find(client).await?;
    let metrics = client.deployment_metrics(deployment.id).await?;
    let format = args.output.format;
    match format {
        Format::Json | Format::Yaml => Ok(Reply::view(ObjectView(metrics), format)),
        Format::Table | Format::Wide | Format::Name => {
            let errors = metrics.instances.iter().filter_map(|one| {
                one.error.as_ref().map(|reason| format!("no metrics of instance {} on {}: {reason}", one.instance, one.node))
            });
            let warnings: Vec<_> = errors.collect();
            Ok(Reply::view(ListView(metrics.instances), format).warn(warnings))
        }
    }
}
