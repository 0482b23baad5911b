//! `ring delete`: deletes the objects of manifests.

use std::collections::BTreeSet;

use clap::Args;
use ring_api::client::Client;
use ring_api::errors::ErrorCode;
use ring_api::manifest::ParsedManifest;
use ring_api::query::DeploymentQuery;
use ring_types::DeploymentStatus;

use super::apply::files::ManifestArgs;
use super::apply::load::{self, MissingVariables};
use super::namespaced::collect_failures;
use super::poll::poll;
use crate::context::Context;
use crate::error::CliError;
use crate::foreign_command::delete_hint;
use crate::output::{Reply, print_data, print_note};

/// `ring delete`
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    manifests: ManifestArgs,
}

/// Deletes deployments, then configs, then namespaces, because the later ones are in use by the earlier ones. A failure does not
/// stop the other deletions.
pub(crate) async fn run(context: &Context, args: DeleteArgs) -> Result<Reply, CliError> {
    let loaded = load::load(context, &args.manifests, MissingVariables::error_if(args.manifests.strict_env))
        .map_err(|error| suggest_rm(error, &args.manifests))?;
    let (client, manifest) = (context.client()?, loaded.manifest);
    let mut failures = delete_deployments(&client, &manifest).await?;
    failures.extend(delete_configs(&client, &manifest).await?);
    failures.extend(delete_namespaces(&client, &manifest).await?);
    collect_failures(manifest.deployments.len() + manifest.configs.len() + manifest.namespaces.len(), failures)
}

/// A missing file can be the name or the kind of an object.
fn suggest_rm(error: CliError, args: &ManifestArgs) -> CliError {
    match &error {
        CliError::Read { path, source } if source.kind() == std::io::ErrorKind::NotFound && path.extension().is_none() => {
            let next = args.paths.iter().skip_while(|word| *word != path).nth(1).and_then(|word| word.to_str());
            CliError::Failed {
                message: error.to_string(),
                details: Vec::new(),
                hint: Some(delete_hint(&path.to_string_lossy(), next)),
            }
        }
        _ => error,
    }
}

/// Prints the result of a deletion. A missing object needs no deletion.
fn report(object: &str, deleted: Result<(), CliError>) -> Result<Option<CliError>, CliError> {
    match deleted {
        Ok(()) => print_data(&format!("{object} deleted")).map(|()| None),
        Err(CliError::Api(error)) if error.status() == Some(404) => {
            print_note(&format!("{object} does not exist"));
            Ok(None)
        }
        Err(error) => Ok(Some(error)),
    }
}

async fn delete_deployments(client: &Client, manifest: &ParsedManifest) -> Result<Vec<CliError>, CliError> {
    let namespaces: BTreeSet<_> = manifest.deployments.iter().map(|entry| entry.spec.namespace.to_string()).collect();
    if namespaces.is_empty() {
        return Ok(Vec::new());
    }
    let query = DeploymentQuery { namespaces: namespaces.into_iter().collect(), ..Default::default() };
    let existing = client.deployments(&query).await?;
    let mut failures = Vec::new();
    for spec in manifest.deployments.iter().map(|entry| &entry.spec) {
        let object = format!("deployment {}/{}", spec.namespace, spec.name);
        // During an update, there are two versions.
        let versions = existing.iter().filter(|one| one.namespace == spec.namespace.as_str() && one.name == spec.name.as_str());
        let versions: Vec<_> = versions.collect();
        if versions.is_empty() {
            print_note(&format!("{object} does not exist"));
            continue;
        }
        let delete = async {
            for version in versions {
                client.delete_deployment(version.id).await?;
            }
            Ok(())
        };
        failures.extend(report(&object, delete.await)?);
    }
    Ok(failures)
}

async fn delete_configs(client: &Client, manifest: &ParsedManifest) -> Result<Vec<CliError>, CliError> {
    if manifest.configs.is_empty() {
        return Ok(Vec::new());
    }
    let existing = client.configs(None).await?;
    let mut failures = Vec::new();
    for entry in &manifest.configs {
        let object = format!("config {}/{}", entry.namespace, entry.name);
        let found = existing.iter().find(|one| one.namespace == entry.namespace.as_str() && one.name == entry.name.as_str());
        match found {
            Some(config) => {
                let deleted = client.delete_config(config.id, false).await;
                failures.extend(report(&object, deleted.map(drop).map_err(CliError::from))?);
            }
            None => print_note(&format!("{object} does not exist")),
        }
    }
    Ok(failures)
}

/// Deletes the namespaces when their instances have stopped. A namespace with other objects stays.
async fn delete_namespaces(client: &Client, manifest: &ParsedManifest) -> Result<Vec<CliError>, CliError> {
    let mut failures = Vec::new();
    for name in manifest.namespaces.iter().map(|entry| entry.name.as_str()) {
        let (namespaces, statuses) = (vec![name.to_owned()], vec![DeploymentStatus::Deleted]);
        let stopping = DeploymentQuery { namespaces, statuses, ..Default::default() };
        poll(
            None,
            async || client.deployments(&stopping).await,
            |left, display| {
                for one in &left {
                    display.add_row(format!("{}/{}  stopping", one.namespace, one.name));
                }
                Ok(left.is_empty().then_some(()))
            },
        )
        .await?;
        match client.delete_namespace(name).await {
            Err(ring_api::client::ClientError::Problem(problem)) if problem.is(ErrorCode::ObjectConflict) => {
                print_note(&format!("namespace {name} stays: {}", problem.detail));
            }
            deleted => failures.extend(report(&format!("namespace {name}"), deleted.map(drop).map_err(CliError::from))?),
        }
    }
    Ok(failures)
}
