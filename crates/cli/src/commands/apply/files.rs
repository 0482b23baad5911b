//! The manifest files of a command line.

use std::path::{Path, PathBuf};

use clap::Args;
use ring_types::Name;

use crate::completion::{NamesOf, names};
use crate::error::CliError;

/// File extensions of manifests in a directory.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The manifests of a command. All of them together are one request.
#[derive(Clone, Debug, Args)]
pub(crate) struct ManifestArgs {
    /// Manifest files, YAML or JSON, or directories with manifests; '-' reads standard input. All of them are one request
    #[arg(value_name = "FILE", required_unless_present = "files")]
    pub(crate) paths: Vec<PathBuf>,
    /// Manifest file or directory, like FILE; can be repeated
    #[arg(short, long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// File with values of variables; the environment has priority
    #[arg(short, long, value_name = "ENVFILE")]
    pub(super) env_file: Option<PathBuf>,
    /// Fail if a variable has no value
    #[arg(long)]
    pub(crate) strict_env: bool,
    /// Namespace of the objects that name none [default: the namespace of the context]
    #[arg(short, long, value_name = "NAMESPACE", add = names(NamesOf::Namespaces))]
    pub(super) namespace: Option<Name>,
}

impl ManifestArgs {
    /// All files, with the manifests of directories in alphabetical order.
    pub(super) fn files(&self) -> Result<Vec<PathBuf>, CliError> {
        let mut found = Vec::new();
        for path in self.files.iter().chain(&self.paths) {
            if path.is_dir() { found.extend(manifests_in(path)?) } else { found.push(path.clone()) }
        }
        if found.iter().filter(|path| is_stdin(path)).count() > 1 {
            return Err(CliError::Usage("'-' appears twice: standard input can be read only once".to_owned()));
        }
        Ok(found)
    }
}

/// Returns whether the path stands for standard input.
pub(super) fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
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
        ManifestArgs { paths, files: vec!["first.yaml".into()], env_file: None, strict_env: false, namespace: None }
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
