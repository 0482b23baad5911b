//! Protects the data of a Compose project whose folder or `name` selects its namespace.
//!
//! The deployments carry no mark of their folder, because each checkout would then restart them.

mod earlier;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ring_api::client::Client;
use ring_api::manifest::compose::NameOrigin;
use ring_config::write_private;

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
        return earlier::check(context, client, project).await;
    }
    if project.loaded.name_origin != NameOrigin::Folder {
        return Ok(());
    }
    let programs = deployed.iter().filter(|one| one.run.is_none()).map(|one| (&one.name, &one.image));
    let reason = match known.iter().find(|other| other.exists()) {
        Some(other) => format!("it was applied from {}", other.display()),
        None if is_other_project(project, programs) => {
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

/// A project that only gains or only loses services is the same one, and so is one that keeps most of them. `deployed` has
/// names with their images.
fn is_other_project<'a>(project: &ComposeProject, deployed: impl Iterator<Item = (&'a String, &'a String)>) -> bool {
    let (loaded, manifest) = (&project.loaded, project.loaded.manifest.to_json());
    let is_same = |(name, old): &(&String, &String)| {
        let image = manifest["deployments"][name]["image"].as_str().filter(|_| !old.starts_with(ring_types::image::PREFIX));
        loaded.services.contains(*name) && image.is_none_or(|image| repository(image) == repository(old))
    };
    let active: Vec<_> = deployed.filter(|(name, _)| !loaded.inactive.contains(*name)).collect();
    let fewest = active.len().min(loaded.services.len());
    fewest > 0 && active.into_iter().filter(is_same).count() * 2 <= fewest
}
