//! `ring deployment delete`: stops and deletes deployments.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;

use super::lookup::find_for;
use crate::commands::namespaced::{NamespaceArg, for_each_id};
use crate::commands::resource::Purpose;
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::Reply;
use crate::resolve::Named;

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Deployments))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Accepted for users of Docker: ring always stops running instances
    #[arg(short, long, hide = true)]
    force: bool,
}

/// Deletes all given deployments. A failure does not stop the others.
pub(crate) async fn run(client: &Client, args: Delete) -> Result<Reply, CliError> {
    let Delete { ids, scope, force: _ } = args;
    for_each_id(&ids, async |reference| {
        let deployment = find_for(client, scope.as_deref(), reference, Purpose::Delete).await?;
        // A name selects all versions of the deployment, including the old one during an update. An id selects one version.
        if reference == deployment.full_name() || reference == deployment.name {
            delete_versions(client, &deployment).await?;
        }
        client.delete_deployment(deployment.id).await?;
        Ok(format!("deployment {} deleted", deployment.full_name()))
    })
    .await
}

/// Deletes the other versions of a deployment.
async fn delete_versions(client: &Client, deployment: &Deployment) -> Result<(), CliError> {
    let (namespaces, name) = (vec![deployment.namespace.clone()], Some(deployment.name.clone()));
    let all = client.deployments(&DeploymentQuery { namespaces, name, ..Default::default() }).await?;
    for other in all.iter().filter(|other| other.id != deployment.id) {
        client.delete_deployment(other.id).await?;
    }
    Ok(())
}
