//! `ring delete`: deletes the objects of manifests.

use std::collections::BTreeSet;

use clap::Args;
use ring_api::client::{Client, ClientError};
use ring_api::errors::ErrorCode;
use ring_api::manifest::compose::Loaded;
use ring_api::model::{Config, Deployment, Secret};
use ring_api::query::DeploymentQuery;
use ring_api::resource::Resource;
use ring_types::{DeploymentStatus, Kind, Name, VolumeKind};

use super::apply::files::{Inputs, ManifestArgs};
use super::apply::load::{self, Needs};
use super::apply::loaded::{FullName, LoadedManifest};
use super::apply::project::check_namespace;
use super::deployment::delete::{delete_left_volumes, kept_data_note};
use super::namespaced::collect_failures;
use super::poll::poll;
use super::stop_order;
use crate::context::Context;
use crate::error::{CliError, Exit};
use crate::foreign_command::delete_hint;
use crate::output::{Reply, print_data, print_note};
use crate::text::first_names;

/// `ring delete`
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    manifests: ManifestArgs,
    /// Also delete the anonymous volumes of the deployments, and secrets that `ring secret create` has changed; named volumes stay
    #[arg(long)]
    delete_data: bool,
}

struct Objects {
    deployments: Vec<FullName>,
    configs: Vec<FullName>,
    secrets: Vec<FullName>,
    namespaces: Vec<Name>,
    has_volumes: bool,
}

impl Objects {
    fn of_manifest(loaded: &LoadedManifest) -> Self {
        let manifest = &loaded.manifest;
        let mut mounts = manifest.deployments.iter().flat_map(|entry| &entry.spec.volumes);
        Self {
            deployments: manifest.deployments.iter().map(|entry| FullName::of(&entry.spec)).collect(),
            configs: manifest
                .configs
                .iter()
                .map(|one| FullName { namespace: one.namespace.clone(), name: one.name.clone() })
                .collect(),
            secrets: loaded.secret_names().cloned().collect(),
            namespaces: manifest.namespaces.iter().map(|entry| entry.name.clone()).collect(),
            has_volumes: mounts.any(|mount| mount.kind == VolumeKind::Volume && !mount.source.is_empty()),
        }
    }

    /// Needs only the names, so a project can be deleted despite its errors.
    fn of_project(project: &Loaded) -> Self {
        let json = project.manifest.to_json();
        let full_name = |name: &str| Some(FullName { namespace: project.namespace.clone(), name: Name::new(name).ok()? });
        let entries = |section: &str| json[section].as_object().into_iter().flatten();
        let names =
            |section| entries(section).filter_map(|(label, one)| full_name(one["name"].as_str().unwrap_or(label))).collect();
        let mut mounts = entries("deployments").filter_map(|(_, one)| one["volumes"].as_array()).flatten();
        Self {
            deployments: project.services.iter().filter_map(|name| full_name(name)).collect(),
            configs: names("configs"),
            secrets: names("secrets"),
            namespaces: Vec::new(),
            has_volumes: mounts.any(|mount| mount["type"] == "volume" && !mount["source"].is_null()),
        }
    }
}

/// Deletes deployments, then configs and secrets, then namespaces, because the later ones are in use by the earlier ones. A
/// failure does not stop the other deletions.
pub(crate) async fn run(context: &Context, DeleteArgs { manifests: args, delete_data }: DeleteArgs) -> Result<Reply, CliError> {
    // An empty variable in a script must not select the project of the current directory.
    if args.names_no_file() {
        return Err(CliError::Usage("ring delete needs a FILE or a directory: for this project, write ring delete .".to_owned()));
    }
    let inputs = args.read().map_err(|error| suggest_rm(error, &args))?;
    let is_project = matches!(inputs, Inputs::Compose(_));
    let objects = match inputs {
        Inputs::Manifests(files) => Objects::of_manifest(&load::from_manifests(context, &args, &files, Needs::Names)?),
        Inputs::Compose(project) => {
            check_namespace(context, &context.client()?, &project).await?;
            Objects::of_project(&project.loaded)
        }
    };
    let (client, Objects { deployments, configs, secrets, namespaces, has_volumes }) = (context.client()?, objects);
    let mut failures = delete_deployments(&client, &deployments, is_project, delete_data).await?;
    for FullName { namespace, name } in deployments.iter().filter(|_| delete_data && failures.is_empty()) {
        delete_left_volumes(&client, namespace, name).await?;
    }
    failures.extend(delete_named::<Config>(&client, &configs, is_project, |_| false).await?);
    failures.extend(delete_named::<Secret>(&client, &secrets, is_project, |secret| secret.manual && !delete_data).await?);
    failures.extend(delete_namespaces(&client, &namespaces).await?);
    if has_volumes {
        print_note("named volumes keep their data; show them with: ring volume list");
    }
    collect_failures(deployments.len() + configs.len() + secrets.len() + namespaces.len(), failures)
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

async fn delete_deployments(
    client: &Client,
    names: &[FullName],
    is_project: bool,
    delete_data: bool,
) -> Result<Vec<CliError>, CliError> {
    let namespaces: BTreeSet<_> = names.iter().map(|name| name.namespace.to_string()).collect();
    if namespaces.is_empty() {
        return Ok(Vec::new());
    }
    let query = DeploymentQuery { namespaces: namespaces.into_iter().collect(), ..Default::default() };
    let existing = client.deployments(&query).await?;
    let mut notes = BTreeSet::new();
    for worker in existing.iter().filter(|one| !delete_data && names.iter().any(|name| name.is(&one.namespace, &one.name))) {
        notes.extend(kept_data_note(client, worker).await);
    }
    for note in &notes {
        print_note(note);
    }
    if !is_project {
        return delete_group(client, names, &existing).await;
    }
    let groups = stop_order::groups(names, &existing);
    for (number, group) in (1..).zip(&groups) {
        let failures = delete_group(client, group, &existing).await?;
        // A service that stays needs its dependencies.
        if !failures.is_empty() {
            return Ok(failures);
        }
        if number < groups.len() {
            stop_order::wait_ended(client, group, &existing).await?;
        }
    }
    let is_other = |one: &&Deployment| one.kind == Kind::Worker && !names.iter().any(|name| name.is(&one.namespace, &one.name));
    let others: BTreeSet<_> = existing.iter().filter(is_other).map(|one| one.name.as_str()).collect();
    if !others.is_empty() {
        print_note(&format!(
            "the namespace still has {}; to delete more, add --profile or use: ring rm",
            first_names(others.into_iter())
        ));
    }
    Ok(Vec::new())
}

async fn delete_group(client: &Client, names: &[FullName], existing: &[Deployment]) -> Result<Vec<CliError>, CliError> {
    let mut failures = Vec::new();
    for name in names {
        let object = format!("deployment {name}");
        // During an update, there are two versions.
        let versions = existing.iter().filter(|one| name.is(&one.namespace, &one.name));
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

async fn delete_named<T: Resource>(
    client: &Client,
    names: &[FullName],
    is_project: bool,
    is_only_copy: impl Fn(&T) -> bool,
) -> Result<Vec<CliError>, CliError> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let existing = client.list::<T>(None).await?;
    let mut failures = Vec::new();
    for name in names {
        let object = format!("{} {name}", T::NOUN);
        match existing.iter().find(|one| name.is(one.names().0, one.names().1)) {
            Some(found) if is_only_copy(found) => {
                print_note(&format!("{object} stays, because its value is not that of the manifest; --delete-data deletes it"));
            }
            Some(found) => match client.delete::<T>(found.id(), false).await {
                Err(ClientError::Problem(problem)) if problem.is(ErrorCode::ObjectConflict) => {
                    // The services of other profiles share the objects of a project.
                    if is_project {
                        print_note(&format!("{object} stays, because another deployment uses it"));
                    } else {
                        let hint = format!("to delete it anyway: ring {} delete --force {name}", T::NOUN);
                        failures.push(CliError::wait_ended(Exit::Conflict, problem.detail, hint));
                    }
                }
                deleted => failures.extend(report(&object, deleted.map(drop).map_err(CliError::from))?),
            },
            None => print_note(&format!("{object} does not exist")),
        }
    }
    Ok(failures)
}

/// Deletes the namespaces when their instances have stopped. A namespace with other objects stays.
async fn delete_namespaces(client: &Client, names: &[Name]) -> Result<Vec<CliError>, CliError> {
    let mut failures = Vec::new();
    for name in names.iter().map(Name::as_str) {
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
            Err(ClientError::Problem(problem)) if !problem.consequences.is_empty() => {
                print_note(&format!(
                    "namespace {name} stays, because it has anonymous volumes; to delete them, add --delete-data"
                ));
            }
            Err(ClientError::Problem(problem)) if problem.is(ErrorCode::ObjectConflict) => {
                print_note(&format!("namespace {name} stays: {}", problem.detail));
            }
            deleted => failures.extend(report(&format!("namespace {name}"), deleted.map(drop).map_err(CliError::from))?),
        }
    }
    Ok(failures)
}
