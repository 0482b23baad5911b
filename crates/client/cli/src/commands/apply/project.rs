//! Protects the data of a Compose project that has only the name of its folder.
//!
//! The deployments carry no mark of their folder, because each checkout would then restart them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ring_api::client::Client;
use ring_api::manifest::Defaults;
use ring_api::model::Deployment;
use ring_config::write_private;
use ring_types::Permission;

use super::loaded::ComposeProject;
use super::prepare::deployed::current;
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
    Ok((format!("{}/{}", context.target()?.hosts, project.loaded.namespace), folder))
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
    if !project.has_implicit_namespace || known.contains(&folder) {
        return Ok(());
    }
    let deployed = current(client, namespace).await?;
    let has_volumes = async || client.volumes(Some(namespace.as_str())).await.is_ok_and(|volumes| !volumes.is_empty());
    if deployed.is_empty() && !has_volumes().await {
        return check_earlier_namespace(context, client, project).await;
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

/// Rejects a new, empty namespace if the data of the project is in the default one, where `ring convert` once put projects
/// without a name.
async fn check_earlier_namespace(context: &Context, client: &Client, project: &ComposeProject) -> Result<(), CliError> {
    let (namespace, manifest) = (&project.loaded.namespace, project.loaded.manifest.to_json());
    let has_its_data = |one: &&Deployment| {
        let mut mounts = manifest["deployments"][&one.name]["volumes"].as_array().into_iter().flatten();
        mounts.any(|new| {
            one.volumes.iter().any(|old| old.permission == Permission::ReadWrite && new["destination"] == old.destination)
        })
    };
    for earlier in BTreeSet::from([Defaults::default().namespace, context.namespace(None)]) {
        if let Some(found) = current(client, &earlier).await?.iter().find(has_its_data) {
            return Err(CliError::wait_ended(
                Exit::Conflict,
                format!(
                    "this folder selects the empty namespace '{namespace}', but '{earlier}/{}' may have its data",
                    found.name
                ),
                format!("to use that data, always add: -n {earlier}; for a separate project, add once: -n {namespace}"),
            ));
        }
    }
    Ok(())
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
