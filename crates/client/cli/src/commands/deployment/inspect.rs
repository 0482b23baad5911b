//! `ring deployment inspect`: all fields of a deployment, with its release and its canary.

use ring_api::client::Client;
use ring_api::model::{Canary, Deployment};
use ring_types::Condition;

use crate::error::CliError;
use crate::format::Format;
use crate::output::Reply;
use crate::rows::DeploymentView;

pub(crate) async fn show(client: &Client, deployment: Deployment, format: Format) -> Result<Reply, CliError> {
    let (canary, warnings) = canary_and_warnings(client, &deployment).await;
    Ok(Reply::view(DeploymentView { deployment, canary }, format).warn(warnings))
}

/// There is a warning if the canary cannot be read.
pub(crate) async fn canary_and_warnings(client: &Client, deployment: &Deployment) -> (Option<Canary>, Vec<String>) {
    let is_updated = deployment.conditions.contains(&Condition::RollingOut);
    let found = if is_updated { client.canaries(Some(&deployment.namespace)).await } else { Ok(Vec::new()) };
    let warning = found.as_ref().err().map(|error| format!("the canary is unknown: {error}"));
    let canary = found.unwrap_or_default().into_iter().find(|one| [one.canary.id, one.previous.id].contains(&deployment.id));
    (canary, warning.into_iter().collect())
}
