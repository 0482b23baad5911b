//! Finds the deployment that a command line names.

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{Deployment, RolloutPhase};
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentId, DeploymentStatus, Kind};

use crate::commands::namespaced::NamespaceArg;
use crate::commands::resource::{Purpose, resolve_name};
use crate::completion::{NamesOf, names};
use crate::error::CliError;
use crate::output::print_note;
use crate::resolve::{Named, suggest_name};

/// A deployment on the command line.
#[derive(Clone, Debug, Args)]
pub(crate) struct DeploymentArg {
    /// Name of the deployment, NAMESPACE/NAME, its id, or a unique prefix of the id
    #[arg(value_name = "NAME", add = names(NamesOf::Deployments))]
    id: String,
    #[command(flatten)]
    scope: NamespaceArg,
}

impl DeploymentArg {
    /// Finds the deployment.
    pub(crate) async fn find(&self, client: &Client) -> Result<Deployment, CliError> {
        find_in(client, self.scope.as_deref(), &self.id).await
    }

    /// Unlike an id, a name stands for all versions.
    pub(super) fn is_name_of(&self, found: &Deployment) -> bool {
        self.id == found.name || self.id == found.full_name()
    }

    /// Like [`Self::find`], but the name of a worker selects its failed update instead of the old version that has stayed.
    pub(super) async fn find_newest(&self, client: &Client) -> Result<Deployment, CliError> {
        let current = self.find(client).await?;
        let is_name = self.is_name_of(&current);
        if !is_name || current.kind != Kind::Worker || current.is_stopped() {
            return Ok(current);
        }
        let (namespaces, name) = (vec![current.namespace.clone()], Some(current.name.clone()));
        let versions = client.deployments(&DeploymentQuery { namespaces, name, ..DeploymentQuery::default() }).await?;
        let failed = versions.into_iter().find(|one| {
            one.parent_id == Some(current.id)
                && one.rollout == Some(RolloutPhase::Failed)
                && one.status != DeploymentStatus::Deleted
        });
        Ok(failed.unwrap_or(current))
    }

    /// Like [`Self::find`], but the name of a worker selects the old version while its update has no running instance.
    pub(super) async fn find_running(&self, client: &Client) -> Result<Deployment, CliError> {
        let current = self.find(client).await?;
        let is_name = self.is_name_of(&current);
        let is_blocked = current.replicas == 0 && current.rollout == Some(RolloutPhase::Progressing);
        if let Some(parent) = current.parent_id.filter(|_| is_name && is_blocked)
            && let Ok(old) = client.deployment(parent).await
            && old.replicas > 0
        {
            print_note(&format!("using the old version of {}, because the new one does not run yet", old.full_name()));
            return Ok(old);
        }
        Ok(current)
    }
}

/// Finds the version that serves. An id selects its own version, also a failed one.
pub(crate) async fn find_serving(client: &Client, namespace: Option<&str>, reference: &str) -> Result<Deployment, CliError> {
    let current = find_in(client, namespace, reference).await?;
    let is_name = reference == current.name || reference == current.full_name();
    // The new version can still fail, and its migration may not have run.
    if let Some(parent) = current.parent_id.filter(|_| is_name && current.rollout == Some(RolloutPhase::Progressing))
        && let Ok(old) = client.deployment(parent).await
        && (old.replicas > 0 || current.replicas == 0)
    {
        return Ok(old);
    }
    Ok(current)
}

/// Finds a deployment in all namespaces.
pub(super) async fn find(client: &Client, reference: &str) -> Result<Deployment, CliError> {
    find_in(client, None, reference).await
}

/// Finds a deployment for a command that does not delete it.
pub(crate) async fn find_in(client: &Client, namespace: Option<&str>, reference: &str) -> Result<Deployment, CliError> {
    find_for(client, namespace, reference, Purpose::Use).await
}

/// Finds an id directly, a full name in its namespace, and anything else among the deployments of one or all namespaces.
pub(crate) async fn find_for(
    client: &Client,
    namespace: Option<&str>,
    reference: &str,
    purpose: Purpose,
) -> Result<Deployment, CliError> {
    if let Ok(id) = reference.parse::<DeploymentId>() {
        return match client.deployment(id).await {
            Err(error) if error.status() == Some(404) => {
                Err(CliError::NotFound { kind: "deployment", wanted: reference.to_owned(), near: None })
            }
            other => Ok(other?),
        };
    }
    if namespace.zip(reference.split_once('/')).is_some_and(|(option, (written, _))| option != written) {
        return Err(CliError::Usage(format!("-n and '{reference}' name different namespaces: omit -n")));
    }
    let mut query = DeploymentQuery { namespaces: namespace.map(str::to_owned).into_iter().collect(), ..Default::default() };
    if let (None, Some((namespace, name))) = (namespace, reference.split_once('/')) {
        (query.namespaces, query.name) = (vec![namespace.to_owned()], Some(name.to_owned()));
    }
    let all = client.deployments(&query).await?;
    let id = match resolve_name(client, &all, namespace, reference, purpose) {
        Ok(found) => found.id,
        // The namespace has no similar name. Perhaps the namespace itself is wrong.
        Err(CliError::NotFound { kind, wanted: reference, near: None }) if !query.namespaces.is_empty() => {
            let reference = match namespace {
                Some(namespace) if !reference.contains('/') => format!("{namespace}/{reference}"),
                _ => reference,
            };
            let all = client.deployments(&DeploymentQuery::default()).await?;
            return Err(CliError::NotFound { kind, near: suggest_name(&all, &reference), wanted: reference });
        }
        Err(error) => return Err(error),
    };
    Ok(client.deployment(id).await?)
}
