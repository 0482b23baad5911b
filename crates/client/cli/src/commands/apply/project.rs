//! Protects the data of a Compose project whose folder or `name` selects its namespace.
//!
//! The deployments carry no mark of their folder, because each checkout would then restart them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ring_api::client::Client;
use ring_api::manifest::Defaults;
use ring_api::manifest::compose::{NameOrigin, reduced_name};
use ring_api::model::Deployment;
use ring_api::query::DeploymentQuery;
use ring_config::write_private;
use ring_types::{Kind, Permission};

use super::loaded::ComposeProject;
use super::prepare::deployed::{current, if_permitted};
use crate::commands::image_names::repository;
use crate::config::lock_folder_of;
use crate::context::Context;
use crate::env::is_ci;
use crate::error::{CliError, Exit, io_message};
use crate::output::print_warning;
use crate::text::first_names;

/// The folders that this workstation has applied, by cluster and namespace.
type KnownFolders = BTreeMap<String, BTreeSet<PathBuf>>;

fn known_file(context: &Context) -> PathBuf {
    context.paths.config_dir.join("projects.toml")
}

/// Without a readable file, the comparison of the services remains.
fn known_folders(context: &Context) -> KnownFolders {
    let text = std::fs::read_to_string(known_file(context)).unwrap_or_default();
    toml::from_str(&text).unwrap_or_default()
}

fn identity(context: &Context, project: &ComposeProject) -> Result<(String, PathBuf), CliError> {
    let folder = project.folder.canonicalize().unwrap_or_else(|_| project.folder.clone());
    Ok((key(context, project.loaded.namespace.as_str())?, folder))
}

fn key(context: &Context, namespace: &str) -> Result<String, CliError> {
    Ok(format!("{}/{namespace}", context.target()?.hosts))
}

/// Records the folder after an apply. A pipeline does not, because each of its runs can have another one.
pub(super) fn remember(context: &Context, project: &ComposeProject) -> Result<(), CliError> {
    let _lock = (!is_ci()).then(|| lock_folder_of(&known_file(context)));
    let (mut known, (key, folder)) = (known_folders(context), identity(context, project)?);
    let folders = known.entry(key).or_default();
    folders.retain(|other| other.exists());
    if !is_ci() && folders.insert(folder) {
        let (path, text) = (known_file(context), toml::to_string(&known).map_err(std::io::Error::other));
        if let Err(error) = text.and_then(|text| write_private(&path, &text)) {
            print_warning(&format!("cannot record the folder of the project in {}: {}", path.display(), io_message(&error)));
        }
    }
    Ok(())
}

/// Rejects a namespace that seems to belong to another project, and a project that has its data in another namespace.
pub(crate) async fn check_namespace(context: &Context, client: &Client, project: &ComposeProject) -> Result<(), CliError> {
    let (namespace, (key, folder)) = (&project.loaded.namespace, identity(context, project)?);
    let known = known_folders(context).remove(&key).unwrap_or_default();
    if project.has_given_namespace || known.contains(&folder) {
        return Ok(());
    }
    let deployed = current(client, namespace).await?;
    let has_volumes = async || client.volumes(Some(namespace.as_str())).await.is_ok_and(|volumes| !volumes.is_empty());
    if deployed.is_empty() && !has_volumes().await {
        return check_earlier_namespace(context, client, project).await;
    }
    if project.loaded.name_origin != NameOrigin::Folder {
        return Ok(());
    }
    let reason = match known.iter().find(|other| other.exists()) {
        Some(other) => format!("it was applied from {}", other.display()),
        None if is_other_project(project, &deployed) => {
            format!("it runs other services or images: {}", first_names(deployed.iter().map(|one| one.name.as_str())))
        }
        None => return Ok(()),
    };
    Err(CliError::wait_ended(
        Exit::Conflict,
        format!("namespace '{namespace}' has the name of this folder, but may belong to another project, because {reason}"),
        format!("for a separate project, write another `name:` in the Compose file; for the same project, add: -n {namespace}"),
    ))
}

/// Rejects a new, empty namespace if the data of the project is in another one.
async fn check_earlier_namespace(context: &Context, client: &Client, project: &ComposeProject) -> Result<(), CliError> {
    let (namespace, manifest) = (&project.loaded.namespace, project.loaded.manifest.to_json());
    let refuse = |data: String, way: String| {
        Err(CliError::wait_ended(
            Exit::Conflict,
            format!("this project selects the empty namespace '{namespace}', but '{data}' may have its data"),
            format!("to use that data, {way}; for a separate project, add once: -n {namespace}"),
        ))
    };
    let has_its_data = |one: &&Deployment| {
        let mut mounts = manifest["deployments"][&one.name]["volumes"].as_array().into_iter().flatten();
        mounts.any(|new| {
            one.volumes.iter().any(|old| old.permission == Permission::ReadWrite && new["destination"] == old.destination)
        })
    };
    let query = DeploymentQuery { kind: Some(Kind::Worker), ..DeploymentQuery::default() };
    let mut workers: BTreeMap<String, Vec<Deployment>> = BTreeMap::new();
    for one in if_permitted(client.deployments(&query).await)?.into_iter().flatten().filter(Deployment::stands) {
        workers.entry(one.namespace.clone()).or_default().push(one);
    }
    // `ring convert` once put projects without a name into the default namespace.
    let defaults = [Defaults::default().namespace, context.namespace(None)];
    for default in defaults.iter().filter(|_| project.loaded.name_origin == NameOrigin::Folder) {
        if let Some(found) = workers.get(default.as_str()).into_iter().flatten().find(has_its_data) {
            return refuse(format!("{default}/{}", found.name), format!("always add: -n {default}"));
        }
    }
    let rename = |earlier: &str| match project.loaded.name_origin {
        NameOrigin::Variable => format!("give the project its former name '{earlier}'"),
        NameOrigin::Folder | NameOrigin::File => format!("write `name: {earlier}` in the Compose file"),
    };
    let (mut known, (_, folder)) = (known_folders(context), identity(context, project)?);
    for (earlier, deployed) in &workers {
        // A copy with `-n` has the release of its original.
        let is_original = deployed.iter().any(|one| one.release.as_ref() == Some(earlier));
        let folders = known.remove(&key(context, earlier)?).unwrap_or_default();
        let is_former =
            if folders.is_empty() { resembles(project, &folder, earlier, deployed) } else { has_left(&folders, &folder) };
        let found = deployed.iter().find(|one| has_its_data(one) || !one.anonymous_volumes.is_empty());
        if let Some(found) = found.filter(|_| is_original && is_former && !is_other_project(project, deployed)) {
            return refuse(format!("{earlier}/{}", found.name), rename(earlier));
        }
    }
    // A deleted project leaves only its volumes.
    let services = manifest["deployments"].as_object().into_iter().flatten();
    let mounts: Vec<_> = services.filter_map(|(_, service)| service["volumes"].as_array()).flatten().collect();
    let prefix = key(context, "")?;
    for (earlier, folders) in known.iter().filter_map(|(key, folders)| Some((key.strip_prefix(&prefix)?, folders))) {
        let is_original =
            folders.iter().any(|one| is_named_after(one, earlier)) || project.loaded.name_origin != NameOrigin::Folder;
        if is_original && has_left(folders, &folder) && !mounts.is_empty() {
            let volumes = if_permitted(client.volume_statuses(Some(earlier)).await)?.unwrap_or_default();
            if let Some(found) = volumes.iter().find(|one| one.used && mounts.iter().any(|mount| mount["source"] == one.name)) {
                return refuse(format!("{earlier}/{}", found.name), rename(earlier));
            }
        }
    }
    Ok(())
}

/// The project of these folders has another name or another folder now. A copy leaves its original in place.
fn has_left(folders: &BTreeSet<PathBuf>, own: &Path) -> bool {
    folders.contains(own) || !folders.iter().any(|other| other.exists())
}

fn is_named_after(folder: &Path, namespace: &str) -> bool {
    folder.file_name().is_some_and(|name| reduced_name(&name.to_string_lossy()) == namespace)
}

/// Whether the workers of a namespace that this workstation has never applied seem to be those of the project.
fn resembles(project: &ComposeProject, folder: &Path, namespace: &str, deployed: &[Deployment]) -> bool {
    let manifest = project.loaded.manifest.to_json();
    // Many projects have the same services, so only their settings tell them apart.
    let has_same_settings = |one: &Deployment| {
        let service = &manifest["deployments"][&one.name];
        let names: BTreeSet<_> = service["environment"].as_object().into_iter().flatten().map(|(name, _)| name).collect();
        !service.is_null() && names == one.environment.keys().collect()
    };
    match project.loaded.name_origin {
        NameOrigin::Folder => deployed.iter().all(has_same_settings),
        NameOrigin::File => is_named_after(folder, namespace),
        // A pipeline names each of its review copies in this way.
        NameOrigin::Variable => false,
    }
}

/// A project that only gains or only loses services is the same one, and so is one that keeps most of them.
fn is_other_project(project: &ComposeProject, deployed: &[Deployment]) -> bool {
    let (loaded, manifest) = (&project.loaded, project.loaded.manifest.to_json());
    let is_same = |one: &&Deployment| {
        let image =
            manifest["deployments"][&one.name]["image"].as_str().filter(|_| !one.image.starts_with(ring_types::image::PREFIX));
        loaded.services.contains(&one.name) && image.is_none_or(|image| repository(image) == repository(&one.image))
    };
    let active: Vec<_> = deployed.iter().filter(|one| one.run.is_none() && !loaded.inactive.contains(&one.name)).collect();
    let (same, fewest) = (active.iter().copied().filter(is_same).count(), active.len().min(loaded.services.len()));
    fewest > 0 && same * 2 <= fewest
}
