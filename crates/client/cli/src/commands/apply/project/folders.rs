//! Records from which folders this workstation has applied each namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ring_config::write_private;

use crate::commands::apply::loaded::ComposeProject;
use crate::config::lock_folder_of;
use crate::context::Context;
use crate::env::is_ci;
use crate::error::{CliError, io_message};
use crate::output::print_warning;

/// The folders that this workstation has applied, by cluster and namespace.
pub(super) type KnownFolders = BTreeMap<String, BTreeSet<PathBuf>>;

fn known_file(context: &Context) -> PathBuf {
    context.paths.config_dir.join("projects.toml")
}

/// Without a readable file, the comparison of the services remains.
pub(super) fn known_folders(context: &Context) -> KnownFolders {
    let text = std::fs::read_to_string(known_file(context)).unwrap_or_default();
    toml::from_str(&text).unwrap_or_default()
}

pub(super) fn identity(context: &Context, project: &ComposeProject) -> Result<(String, PathBuf), CliError> {
    let folder = project.folder.canonicalize().unwrap_or_else(|_| project.folder.clone());
    Ok((key(context, project.loaded.namespace.as_str())?, folder))
}

pub(super) fn key(context: &Context, namespace: &str) -> Result<String, CliError> {
    Ok(format!("{}/{namespace}", context.target()?.hosts))
}

/// Records the folder after an apply. A pipeline does not, because each of its runs can have another one.
pub(crate) fn remember(context: &Context, project: &ComposeProject) -> Result<(), CliError> {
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
