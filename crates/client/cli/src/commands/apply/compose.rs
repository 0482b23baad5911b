//! Reads the files of a Compose project.

use std::io;
use std::path::{Path, PathBuf};

use ring_api::manifest::Variables;
use ring_api::manifest::compose::{self, FILE_NAMES, Loaded, Options, Project, Source, is_compose};
use ring_types::Name;

use super::input::{self, Input};
use crate::error::CliError;

/// The files of a command line that are one project.
pub(crate) struct ComposeFiles {
    pub(super) folder: PathBuf,
    /// Empty: the loader searches the folder.
    files: Vec<Input>,
}

/// The options that select the variant of a project.
pub(crate) struct Selection<'a> {
    pub(crate) profiles: &'a [String],
    pub(crate) env_files: &'a [PathBuf],
    pub(crate) namespace: Option<&'a Name>,
    /// Empty selects all.
    pub(crate) services: &'a [String],
    /// The result refers to variables instead of containing their values.
    pub(crate) keep_variables: bool,
}

impl ComposeFiles {
    pub(crate) fn in_folder(folder: &Path) -> Result<Self, CliError> {
        Ok(Self { folder: input::absolute(folder)?, files: Vec::new() })
    }

    /// All relative paths start at the first file, as in Compose.
    pub(crate) fn of(files: Vec<Input>) -> Self {
        Self { folder: files.first().map_or_default(|first| first.folder.clone()), files }
    }

    pub(crate) fn load(&self, selection: &Selection<'_>) -> Result<Loaded, CliError> {
        let mut options = Options::default();
        options.files = self.files.iter().map(|file| Source::new(&file.name, &file.text)).collect();
        for path in selection.env_files {
            let (text, path) = (input::read_env_file(path)?, input::absolute(path)?);
            options.env_files.push(Source::new(path.strip_prefix(&self.folder).unwrap_or(&path).to_string_lossy(), text));
        }
        options.environment = Variables::from_environment();
        (options.namespace, options.keep_variables) = (selection.namespace.cloned(), selection.keep_variables);
        options.services = selection.services.to_vec();
        let read = |path: &str| read_regular(&self.folder.join(path));
        let project = Project { folder: &self.folder, profiles: selection.profiles, read: &read };
        compose::load(&project, &options).map_err(|error| {
            let hint = match selection.services {
                [] => "ring needs a Compose file here; check it with: docker compose -f FILE config",
                _ => "list the services with: docker compose config --services",
            };
            CliError::failed(error.to_string(), hint)
        })
    }
}

/// The loader also reads mounted paths, and a pipe would block it.
fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    match path.metadata()? {
        found if found.is_file() => input::read_bytes(path),
        found if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        _ => Err(io::Error::other("it is not a regular file")),
    }
}

/// Returns whether a folder has a Compose file with a standard name.
pub(super) fn has_project(folder: &Path) -> bool {
    FILE_NAMES.iter().any(|name| input::read_text(&folder.join(name)).is_ok_and(|text| is_compose(&text)))
}

/// Returns whether `COMPOSE_FILE` names the files for the current folder.
pub(super) fn is_selected_by_variable() -> bool {
    let (environment, text) = (Variables::from_environment(), input::read_text(Path::new(".env")).unwrap_or_default());
    let from_file = Variables::from_pairs(compose::read_env_file(&text, &environment).unwrap_or_default());
    from_file.overridden_by(environment).get("COMPOSE_FILE").is_some_and(|files| !files.is_empty())
}
