//! The files of a mount with a relative path.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_api::manifest::client_fields::{LOCAL_FILES_SUFFIX, Listing};
use ring_api::manifest::{Manifest, Node, Value};

use super::loaded::FullName;

/// Maximum number of files. Each file becomes a mount.
const MAX_FILES: usize = 100;
/// Maximum size of all files.
const MAX_BYTES: u64 = 1 << 20;

/// Lists the files of `source` in alphabetical order, relative to it. A single file has an empty path.
pub(super) fn list(folder: &Path, source: &str) -> Result<Listing, String> {
    let root = folder.join(source).canonicalize();
    let root = root.map_err(|error| format!("cannot read '{source}': {error}: write the path relative to the manifest"))?;
    walk(&root).map_err(|error| format!("cannot upload '{source}': {error}: mount single files, or an absolute path on the node"))
}

/// Whether other users of this machine cannot read the file.
pub(super) fn is_private(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.permissions().mode() & 0o004 == 0)
}

fn walk(root: &Path) -> io::Result<Listing> {
    let (mut files, mut bytes, mut irregular) = (Vec::new(), 0, None);
    let mut open: Vec<PathBuf> = vec![root.to_owned()];
    while let Some(path) = open.pop() {
        if path.symlink_metadata()?.is_dir() {
            for entry in fs::read_dir(&path)? {
                open.push(entry?.path());
            }
            continue;
        }
        // A link must not publish a file that the manifest does not name.
        if !path.is_file() || !path.canonicalize()?.starts_with(root) {
            // An upload keeps links as they are, so the size decides first.
            irregular = Some(path);
            continue;
        }
        bytes += path.metadata()?.len();
        files.push(path.strip_prefix(root).map_err(io::Error::other)?.display().to_string());
        if files.len() > MAX_FILES || bytes > MAX_BYTES {
            return Ok(Listing::TooLarge);
        }
    }
    if let Some(path) = irregular {
        return Err(io::Error::other(format!("{} is not a regular file of this folder", path.display())));
    }
    if files.is_empty() {
        return Err(io::Error::other("the folder has no files"));
    }
    files.sort();
    Ok(Listing::Files(files))
}

/// The executable files of the generated configs, as label of the deployment and destination.
pub(super) struct Programs(BTreeSet<(String, String)>);

impl Programs {
    /// The configs must still have their field `files`.
    pub(super) fn find(tree: &Node, folder: &Path) -> Self {
        let is_executable = |path: &str| folder.join(path).metadata().is_ok_and(|file| file.permissions().mode() & 0o111 != 0);
        let mut found = BTreeSet::new();
        for config in tree.get("configs").and_then(Node::entries).unwrap_or_default() {
            let Some(label) = config.key.strip_suffix(LOCAL_FILES_SUFFIX) else { continue };
            let files = config.value.get("files").and_then(Node::entries).unwrap_or_default().iter();
            let programs = files.filter(|file| matches!(&file.value.value, Value::Text(path) if is_executable(path)));
            found.extend(programs.map(|file| (label.to_owned(), file.key.clone())));
        }
        Self(found)
    }

    /// Their mounts, except those with a written mode.
    pub(super) fn mounts(&self, manifest: &Manifest) -> Vec<(FullName, usize)> {
        let mut found = Vec::new();
        for entry in &manifest.deployments {
            for (i, mount) in entry.spec.volumes.iter().enumerate() {
                if mount.mode.is_none() && self.0.contains(&(entry.label.clone(), mount.destination.clone())) {
                    found.push((FullName::of(&entry.spec), i));
                }
            }
        }
        found
    }
}
