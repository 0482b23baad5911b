//! `ring deployment inspect`: all fields of a deployment, with its release and its canary.

use ring_api::client::Client;
use ring_api::model::{Canary, DeploymentDetails};
use ring_types::Condition;

use crate::error::CliError;
use crate::format::Format;
use crate::output::Reply;
use crate::rows::DeploymentView;

pub(crate) async fn show(client: &Client, details: DeploymentDetails, format: Format) -> Result<Reply, CliError> {
    let (canary, warnings) = canary_and_warnings(client, &details).await;
    Ok(Reply::view(DeploymentView { details, canary }, format).warn(warnings))
}

/// The warnings are those of the deployment, and one if the canary cannot be read.
pub(crate) async fn canary_and_warnings(client: &Client, details: &DeploymentDetails) -> (Option<Canary>, Vec<String>) {
    let deployment = &details.deployment;
    // Control nodes that send no manifest have no canaries.
    let is_updated = details.manifest.is_some() && deployment.conditions.contains(&Condition::RollingOut);
    let found = if is_updated { client.canaries(Some(&deployment.namespace)).await } else { Ok(Vec::new()) };
    let warning = found.as_ref().err().map(|error| format!("the canary is unknown: {error}"));
    let canary = found.unwrap_or_default().into_iter().find(|one| [one.canary.id, one.previous.id].contains(&deployment.id));
    (canary, details.warnings.iter().cloned().chain(warning).collect())
}
