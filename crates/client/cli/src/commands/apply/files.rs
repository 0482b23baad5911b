//! The manifest files of a command line.

use std::path::{Path, PathBuf};

use clap::Args;
use ring_api::manifest::Node;
use ring_api::manifest::compose::{FILE_NAMES, is_compose};
use ring_types::Name;

use super::compose::{self, ComposeFiles, Selection};
use super::input::{Input, is_stdin};
use super::loaded::ComposeProject;
use crate::completion::{NamesOf, names};
use crate::error::CliError;

/// File extensions of manifests in a directory.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];
const DEFAULT_MANIFEST: &str = "ring.yaml";

/// The manifests of a command. All of them together are one request.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ManifestArgs {
    /// Manifests or Compose files, or directories with them; '-' reads standard input. All of them are one request [default of apply
    /// and diff: the Compose file or ring.yaml in the current directory]. For apply and diff, the name of a service selects it with
    /// its dependencies
    #[arg(value_name = "FILE")]
    pub(crate) paths: Vec<PathBuf>,
    /// File or directory, like FILE; can be repeated
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// File with values of variables; can be repeated. Later files and the environment have priority
    #[arg(short, long = "env-file", value_name = "ENVFILE")]
    pub(super) env_files: Vec<PathBuf>,
    /// Also use the services of this Compose profile; can be repeated
    #[arg(long = "profile", value_name = "NAME")]
    profiles: Vec<String>,
    /// Fail if a variable of a Compose project has no value, as in CI
    #[arg(long)]
    pub(crate) strict_env: bool,
    /// Namespace of the objects that name none [default: the name of a Compose project, else the namespace of the context]
    #[arg(short, long, value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    pub(super) namespace: Option<Name>,
    /// See [`Self::with_services`].
    #[arg(skip)]
    pub(super) services: Vec<String>,
}

pub(crate) enum Inputs {
    Manifests(Vec<Input>),
    Compose(ComposeProject),
}

impl ManifestArgs {
    pub(crate) fn names_no_file(&self) -> bool {
        self.paths.is_empty() && self.files.is_empty()
    }

    /// Takes the words that are no source of deployments for the services of a project, if the other words name one. A service
    /// often has a folder of its name with its code.
    pub(super) fn with_services(&self) -> Self {
        let is_word = |path: &PathBuf| {
            let has_extension = path.extension().is_some_and(|own| EXTENSIONS.iter().any(|known| own == *known));
            path.to_str().is_some_and(|word| Name::new(word).is_ok()) && !has_extension && !is_source(path)
        };
        let (words, paths): (Vec<_>, Vec<_>) = self.paths.iter().cloned().partition(is_word);
        let selected = Self { paths, services: words.iter().map(|word| word.display().to_string()).collect(), ..self.clone() };
        let is_file = |path: &PathBuf| path.is_file() && super::input::read_text(path).is_ok_and(|text| is_compose(&text));
        let is_project = || selected.project_folder().is_some() || selected.files.iter().chain(&selected.paths).any(is_file);
        if !words.is_empty() && is_project() { selected } else { self.clone() }
    }

    /// Reads the files. Their content decides whether they are a Compose project.
    pub(crate) fn read(&self) -> Result<Inputs, CliError> {
        if let Some(folder) = self.project_folder() {
            check_single_source(folder)?;
            return self.read_project(ComposeFiles::in_folder(folder)?);
        }
        let files: Vec<_> = self.files()?.iter().map(|path| Input::read(path)).collect::<Result<_, _>>()?;
        let Some(project) = files.iter().find(|file| is_compose(&file.text)) else {
            if !self.profiles.is_empty() {
                return Err(CliError::Usage("--profile needs a Compose file: omit it for manifests".to_owned()));
            }
            return Ok(Inputs::Manifests(files));
        };
        if let Some(other) = files.iter().find(|file| is_manifest(&file.text)) {
            let message = format!("{} is a Compose file, and {} is a manifest", project.name, other.name);
            return Err(CliError::failed(message, "use one command for each, or write the fields of ring in x-ring"));
        }
        // The alphabet is no order for files that override each other.
        if let Some(folder) = self.files.iter().chain(&self.paths).find(|path| files.len() > 1 && path.is_dir()) {
            let message = format!("the order of the Compose files with directory '{}' is unknown", folder.display());
            return Err(CliError::failed(message, "name the files of one project: -f FILE -f OVERRIDE"));
        }
        self.read_project(ComposeFiles::of(files))
    }

    fn project_folder(&self) -> Option<&Path> {
        match self.files.iter().chain(&self.paths).collect::<Vec<_>>().as_slice() {
            [] => Some(Path::new(".")).filter(|folder| compose::has_project(folder) || compose::is_selected_by_variable()),
            [path] => Some(path.as_path()).filter(|folder| compose::has_project(folder)),
            _ => None,
        }
    }

    fn read_project(&self, files: ComposeFiles) -> Result<Inputs, CliError> {
        let (profiles, env_files, namespace) = (&self.profiles, &self.env_files, self.namespace.as_ref());
        let loaded =
            files.load(&Selection { profiles, env_files, namespace, services: &self.services, keep_variables: false })?;
        Ok(Inputs::Compose(ComposeProject {
            loaded,
            folder: files.folder,
            has_given_namespace: namespace.is_some(),
            named: self.services.clone(),
        }))
    }

    /// All files, with the manifests of directories in alphabetical order.
    fn files(&self) -> Result<Vec<PathBuf>, CliError> {
        let mut found = Vec::new();
        for path in self.files.iter().chain(&self.paths) {
            if path.is_dir() { found.extend(manifests_in(path)?) } else { found.push(path.clone()) }
        }
        if found.is_empty() {
            // A Compose file is here if its syntax is wrong.
            let mut defaults = [DEFAULT_MANIFEST].into_iter().chain(FILE_NAMES).map(PathBuf::from);
            let message = format!("this directory has neither a Compose file nor {DEFAULT_MANIFEST}: name a FILE");
            found.push(defaults.find(|path| path.exists()).ok_or(CliError::Usage(message))?);
        }
        if found.iter().filter(|path| is_stdin(path)).count() > 1 {
            return Err(CliError::Usage("'-' appears twice: standard input can be read only once".to_owned()));
        }
        Ok(found)
    }
}

fn is_manifest(text: &str) -> bool {
    Node::from_yaml(text)
        .is_ok_and(|tree| ["deployments", "namespaces", "image", "runtime"].iter().any(|key| tree.get(key).is_some()))
}

/// A file, or a folder with a project or a manifest.
fn is_source(path: &Path) -> bool {
    let has_objects = |text: String| is_manifest(&text) || Node::from_yaml(&text).is_ok_and(|tree| tree.get("configs").is_some());
    let has_manifest =
        || manifests_in(path).unwrap_or_default().iter().any(|file| super::input::read_text(file).is_ok_and(has_objects));
    if path.is_dir() { compose::has_project(path) || has_manifest() } else { path.exists() }
}

/// A folder with a project and its converted manifest does not show which of them is current.
fn check_single_source(folder: &Path) -> Result<(), CliError> {
    if folder.join(DEFAULT_MANIFEST).exists() {
        let message = format!("directory '{}' has a Compose file and {DEFAULT_MANIFEST}", folder.display());
        return Err(CliError::failed(message, "name one of these files"));
    }
    Ok(())
}

/// The manifests of a directory, without its subdirectories and hidden files.
fn manifests_in(folder: &Path) -> Result<Vec<PathBuf>, CliError> {
    let failed = |source| CliError::Read { path: folder.to_owned(), source };
    let entries: Vec<_> = std::fs::read_dir(folder).and_then(Iterator::collect::<Result<_, _>>).map_err(failed)?;
    let is_manifest = |path: &PathBuf| {
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        EXTENSIONS.contains(&extension) && !is_hidden && path.is_file()
    };
    let mut found: Vec<_> = entries.iter().map(std::fs::DirEntry::path).filter(is_manifest).collect();
    if found.is_empty() {
        return Err(CliError::Failed {
            message: format!("{}: no manifest in this directory", folder.display()),
            details: Vec::new(),
            hint: Some("name the manifests .yaml, .yml or .json; subdirectories need their own argument".to_owned()),
        });
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(paths: &[&Path]) -> ManifestArgs {
        let paths = paths.iter().map(|path| path.to_path_buf()).collect();
        ManifestArgs { paths, files: vec!["first.yaml".into()], ..ManifestArgs::default() }
    }

    #[test]
    fn a_directory_expands_to_its_manifests() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path();
        for name in ["b.yaml", "a.json", "c.yml", "notes.md", ".hidden.yaml"] {
            std::fs::write(folder.join(name), "").unwrap();
        }
        std::fs::create_dir(folder.join("sub.yaml")).unwrap();
        let expected = ["a.json", "b.yaml", "c.yml"].map(|name| folder.join(name));
        assert_eq!(args(&[folder]).files().unwrap(), [&[PathBuf::from("first.yaml")][..], &expected[..]].concat());
        let error = args(&[&folder.join("sub.yaml")]).files().unwrap_err();
        assert!(error.to_string().contains("no manifest in this directory"), "{error}");
        assert!(args(&[Path::new("-"), Path::new("-")]).files().is_err());
    }
}
