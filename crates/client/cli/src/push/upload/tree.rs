//! Lists the entries of a folder or file.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use crate::push::error::{Error, Result};

/// Python writes this cache beside the code. It differs between checkouts, and instances write their own.
const IGNORED_FOLDER: &str = "__pycache__";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Folder,
    File,
    Link(PathBuf),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The name in the layer.
    pub(super) name: PathBuf,
    pub(super) path: PathBuf,
    pub(super) kind: Kind,
    pub(super) mode: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) size: u64,
    /// Inode number and change time of a file. They reveal writes, and do not enter the layer.
    stamp: (u64, i64, i64),
}

impl Entry {
    fn new(name: PathBuf, path: PathBuf, kind: Kind, metadata: &Metadata) -> Self {
        let (size, stamp) = match kind {
            Kind::File => (metadata.len(), (metadata.ino(), metadata.ctime(), metadata.ctime_nsec())),
            _ => Default::default(),
        };
        // Links have modes on macOS, but not on Linux.
        let mode = if metadata.is_symlink() { 0o777 } else { metadata.mode() & 0o7777 };
        Self { name, path, kind, mode, uid: metadata.uid(), gid: metadata.gid(), size, stamp }
    }
}

#[derive(Debug)]
pub(super) struct Tree {
    /// The root, and then all others by name. So a folder precedes its contents.
    pub(super) entries: Vec<Entry>,
    pub(super) skipped: Vec<PathBuf>,
}

impl Tree {
    pub(super) fn read(root: &Path, exclude: &BTreeSet<PathBuf>) -> Result<Self> {
        let metadata = fs::metadata(root).map_err(|error| Error::open(root, &error))?;
        let (name, kind, mut pending) = match metadata.file_type() {
            kind if kind.is_dir() => ("./", Kind::Folder, vec![PathBuf::new()]),
            kind if kind.is_file() => ("file", Kind::File, Vec::new()),
            _ => return Err(Error::SpecialFile(root.to_owned())),
        };
        let mut tree = Self { entries: vec![Entry::new(name.into(), root.to_owned(), kind, &metadata)], skipped: Vec::new() };
        while let Some(folder) = pending.pop() {
            let path = root.join(&folder);
            for child in fs::read_dir(&path).map_err(|error| read_error(&path, &error))? {
                let name = folder.join(child.map_err(|error| read_error(&path, &error))?.file_name());
                if !name.ends_with(IGNORED_FOLDER) && !exclude.contains(&name) {
                    let path = root.join(&name);
                    tree.add(name, &path, &mut pending).map_err(|error| read_error(&path, &error))?;
                }
            }
        }
        tree.entries[1..].sort_by(|a, b| a.name.cmp(&b.name));
        tree.skipped.sort();
        Ok(tree)
    }

    fn add(&mut self, name: PathBuf, path: &Path, pending: &mut Vec<PathBuf>) -> io::Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        let kind = if metadata.is_dir() {
            pending.push(name.clone());
            Kind::Folder
        } else if metadata.is_symlink() {
            Kind::Link(fs::read_link(path)?)
        } else if metadata.is_file() {
            Kind::File
        } else {
            self.skipped.push(path.to_owned());
            return Ok(());
        };
        self.entries.push(Entry::new(name, path.to_owned(), kind, &metadata));
        Ok(())
    }

    /// The first path that is new, deleted or changed.
    pub(super) fn difference<'a>(&'a self, later: &'a Self) -> Option<&'a Path> {
        let equal = self.entries.iter().zip(&later.entries).take_while(|(a, b)| a == b).count();
        [self, later].into_iter().filter_map(|tree| tree.entries.get(equal)).map(|entry| entry.path.as_path()).min()
    }
}

pub(super) fn parse_exclude(text: &str) -> Result<PathBuf> {
    let path: PathBuf = Path::new(text).components().filter(|part| *part != Component::CurDir).collect();
    let is_inside = path.file_name().is_some() && path.components().all(|part| matches!(part, Component::Normal(_)));
    if is_inside { Ok(path) } else { Err(Error::InvalidExclude(text.to_owned())) }
}

/// A listed entry that is gone must not look like a missing root, for which callers start with an empty volume.
pub(super) fn read_error(path: &Path, error: &io::Error) -> Error {
    match Error::open(path, error) {
        Error::NoSuchPath(path) => Error::Changed(path.display().to_string()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_listing_names_the_new_changed_or_deleted_file() {
        let dir = tempfile::tempdir().unwrap();
        let (file, read) = (dir.path().join("a"), || Tree::read(dir.path(), &BTreeSet::new()).unwrap());
        fs::write(dir.path().join("b"), "").unwrap();
        let without = read();
        fs::write(&file, "1").unwrap();
        let with = read();
        assert_eq!(with.difference(&read()), None);
        assert_eq!([without.difference(&with), with.difference(&without)], [Some(file.as_path()); 2]);
        fs::write(&file, "22").unwrap();
        assert_eq!(with.difference(&read()), Some(file.as_path()));
    }
}
