//! Reads a project as the command line does.

use std::io;
use std::path::Path;

use ring_api::manifest::client_fields::{ClientFields, replace_variables, take_client_fields};
use ring_api::manifest::compose::{Loaded, Options, Project, load};
use ring_api::manifest::{Manifest, ManifestError, Needed, Node, Variables, take_in_files_as_bytes};
use ring_types::Specification;

pub(super) const HOME: &str = "/home/me";

pub(super) struct Applied {
    /// Its errors include the violations of the manifest.
    pub(super) loaded: Loaded,
    pub(super) manifest: Manifest,
    pub(super) client: ClientFields,
}

impl Applied {
    pub(super) fn spec(&self, name: &str) -> &Specification {
        assert_eq!(self.loaded.errors, []);
        &self.manifest.deployments.iter().find(|entry| entry.label == name).unwrap().spec
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        assert_eq!(self.loaded.errors, []);
        self.loaded.warnings.iter().map(ToString::to_string).collect()
    }
}

pub(super) fn options() -> Options {
    let mut options = Options::default();
    options.environment = Variables::from_pairs([("HOME", HOME)]);
    options
}

/// With `keep_variables`, the manifest is written as a text and read again.
pub(super) fn apply(project: &Project<'_>, options: &Options) -> Result<Applied, ManifestError> {
    let mut loaded = load(project, options)?;
    let (mut tree, mut violations) = (loaded.manifest.clone(), Vec::new());
    if options.keep_variables {
        let read = |path: &str| (project.read)(path).map(|bytes| String::from_utf8(bytes).unwrap());
        tree = Node::from_yaml(&tree.to_yaml()?)?;
        let given = options.environment.clone().overridden_by(Variables::from_pairs([("PWD", project.folder.to_str().unwrap())]));
        let (_, found) = replace_variables(&mut tree, &given, &read, Needed::Everything).map_err(ManifestError::Invalid)?;
        violations.extend(found.violations);
    }
    let (client, more) = take_client_fields(&mut tree, &loaded.namespace);
    let files = take_in_files_as_bytes(&mut tree, |path, _| (project.read)(path).map_err(|error| error.to_string()));
    violations.extend(more.into_iter().chain(files.err().unwrap_or_default()));
    let manifest = match Manifest::from_tree(&tree) {
        Err(ManifestError::Invalid(more)) => {
            violations.extend(more);
            Manifest::default()
        }
        other => other?,
    };
    if loaded.errors.is_empty() {
        loaded.errors = violations.iter().map(|violation| loaded.locate(violation)).collect();
    }
    Ok(Applied { loaded, manifest, client })
}

/// A project in the folder `shop` that exists only in memory.
pub(super) fn in_memory<T>(files: &[(&str, &str)], test: impl FnOnce(Project<'_>) -> T) -> T {
    let read = |path: &str| match files.iter().find(|(name, _)| *name == path.trim_start_matches("./")) {
        Some((_, content)) => Ok(content.as_bytes().to_vec()),
        None if files.iter().any(|(name, _)| Path::new(name).starts_with(path)) => Err(io::ErrorKind::IsADirectory.into()),
        None => Err(io::ErrorKind::NotFound.into()),
    };
    test(Project { folder: Path::new("/home/me/shop"), profiles: &[], read: &read })
}

pub(super) fn files(files: &[(&str, &str)]) -> Applied {
    in_memory(files, |project| apply(&project, &options())).unwrap()
}

pub(super) fn file(text: &str) -> Applied {
    files(&[("compose.yaml", text)])
}

/// A project whose service `a` has the given keys, in line 2.
pub(super) fn service(keys: &str) -> Applied {
    file(&format!("services:\n  a: {{image: x, {keys}}}\n  b: {{image: y}}\n"))
}
