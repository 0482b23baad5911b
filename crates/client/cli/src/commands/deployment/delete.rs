//! `ring deployment delete`: stops and deletes deployments.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_types::{Kind, Name};

use super::lookup::find_for;
use crate::commands::namespaced::{NamespaceArg, for_each_id};
use crate::commands::resource::Purpose;
use crate::commands::volume_name::{parse_names, written_names};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::{Reply, print_note};
use crate::resolve::Named;

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Deployments))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Also delete the anonymous volumes, or those that a deleted worker of this name has left; named volumes stay
    #[arg(long)]
    delete_data: bool,
    /// Accepted for users of Docker: ring always stops running instances
    #[arg(short, long, hide = true)]
    force: bool,
}

/// Deletes all given deployments. A failure does not stop the others.
pub(crate) async fn run(client: &Client, args: Delete) -> Result<Reply, CliError> {
    let Delete { ids, scope, delete_data, force: _ } = args;
    for_each_id(&ids, async |reference| {
        let deployment = match find_for(client, scope.as_deref(), reference, Purpose::Delete).await {
            Err(missing @ CliError::NotFound { .. }) if delete_data => {
                let (namespace, name) = written_names(client, scope.as_deref(), reference)?;
                let is_deleted = delete_left_volumes(client, &namespace, &name).await?;
                return is_deleted.then(|| format!("anonymous volumes of {namespace}/{name} deleted")).ok_or(missing);
            }
            found => found?,
        };
        let note = kept_data_note(client, &deployment).await.filter(|_| !delete_data);
        // A name selects all versions of the deployment, including the old one during an update. An id selects one version.
        if reference == deployment.full_name() || reference == deployment.name {
            delete_versions(client, &deployment).await?;
        }
        client.delete_deployment(deployment.id).await?;
        if delete_data {
            let (namespace, name) = parse_names(&deployment.namespace, &deployment.name)?;
            delete_left_volumes(client, &namespace, &name).await?;
        }
        if let Some(note) = note {
            print_note(&note);
        }
        Ok(format!("deployment {} deleted", deployment.full_name()))
    })
    .await
}

/// Returns false if the name has left nothing.
pub(crate) async fn delete_left_volumes(client: &Client, namespace: &Name, name: &Name) -> Result<bool, CliError> {
    match client.delete_anonymous_volumes(namespace, name).await {
        Err(error) if error.status() == Some(404) => Ok(false),
        deleted => Ok(deleted.map(|_| true)?),
    }
}

/// Says that the anonymous volumes of a worker outlive it. Call it before the deletion.
pub(crate) async fn kept_data_note(client: &Client, worker: &Deployment) -> Option<String> {
    let paths = Some(worker.anonymous_volumes.join(", ")).filter(|paths| worker.kind == Kind::Worker && !paths.is_empty())?;
    // Lists have no manifest, and a manifest has the field only for `replace`.
    let manifest = client.deployment(worker.id).await.ok()?.manifest?;
    let name = worker.full_name();
    manifest.get("anonymous_volumes").is_none().then(|| {
        format!("the anonymous volume {paths} stays for the next worker {name}; delete it with: ring rm {name} --delete-data")
    })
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
