//! Finds the files of a tar archive without unpacking it.

use std::collections::HashMap;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use tar::EntryType;

use crate::push::section::Section;

const MAX_ENTRIES: usize = 100_000;
const MAX_JSON_BYTES: u64 = 8 << 20;
const MAX_LINKS: usize = 8;

enum Entry {
    File(Section),
    /// Engines store equal layers once, and link to them.
    Link(PathBuf),
}

pub(super) struct Files(HashMap<PathBuf, Entry>);

impl Files {
    /// `whole` covers a complete, uncompressed file.
    pub(super) fn index(whole: &Section) -> io::Result<Self> {
        let mut archive = tar::Archive::new(&**whole.file());
        let mut files = HashMap::new();
        for entry in archive.entries_with_seek()? {
            // The errors of the tar crate can contain binary data.
            let entry = entry.map_err(|_| io::Error::other("it is not a complete tar file"))?;
            let path = normalize(&entry.path()?);
            let (start, link) = (entry.raw_file_position(), entry.link_name()?.unwrap_or_default());
            if start.saturating_add(entry.size()) > whole.size() {
                return Err(io::Error::other(format!("it ends inside {}", path.display())));
            }
            let found = match entry.header().entry_type() {
                EntryType::Regular => Entry::File(Section::new(whole.file().clone(), start, entry.size())),
                EntryType::Symlink => Entry::Link(normalize(&path.with_file_name(&*link))),
                EntryType::Link => Entry::Link(normalize(&link)),
                _ => continue,
            };
            files.insert(path, found);
            if files.len() > MAX_ENTRIES {
                return Err(io::Error::other(format!("it has more than {MAX_ENTRIES} files")));
            }
        }
        Ok(Self(files))
    }

    pub(super) fn get(&self, name: &str) -> io::Result<Section> {
        let mut path = &normalize(Path::new(name));
        for _ in 0..=MAX_LINKS {
            match self.0.get(path) {
                Some(Entry::File(section)) => return Ok(section.clone()),
                Some(Entry::Link(target)) => path = target,
                None => break,
            }
        }
        Err(io::Error::other(format!("{name} is missing")))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).is_ok()
    }

    /// Reads a JSON file, and adds its name to errors.
    pub(super) fn parse<T>(&self, name: &str, parse: impl FnOnce(Vec<u8>) -> serde_json::Result<T>) -> io::Result<T> {
        let (mut section, mut bytes) = (self.get(name)?, Vec::new());
        if section.size() > MAX_JSON_BYTES {
            return Err(io::Error::other(format!("{name} is larger than {} MiB", MAX_JSON_BYTES >> 20)));
        }
        section.read_to_end(&mut bytes)?;
        parse(bytes).map_err(|error| io::Error::other(format!("{name}: {error}")))
    }
}

fn normalize(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => result.push(name),
            Component::ParentDir => _ = result.pop(),
            _ => {}
        }
    }
    result
}
