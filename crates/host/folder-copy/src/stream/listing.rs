//! Lists the names of a volume, and gives the copy the same names.

use std::collections::{HashMap, HashSet};

use rustix::fs::FileType;

use super::wire::{Change, Digest, Writer, digest, encode};
use crate::error::{Error, Result, ensure};
use crate::inode::{Kind, Stamp};
use crate::tree::Tree;

pub(super) const CHANGED: &str = "the file changed during the final pass, so a writer still runs";

#[derive(PartialEq, Eq)]
pub(super) struct Name {
    pub(super) path: Box<[u8]>,
    /// Names with the same key share one inode in the copy.
    pub(super) key: Digest,
}

pub(super) struct Entry {
    pub(super) name: Name,
    pub(super) kind: Kind,
    pub(super) stamp: Stamp,
}

/// Sorted by path, so a folder precedes its files.
pub(super) struct Listing {
    pub(super) entries: Vec<Entry>,
}

impl Listing {
    pub(super) fn read(tree: &Tree, writer: &mut Writer) -> Result<Self> {
        let mut entries = Vec::new();
        tree.walk(|found| {
            let kind = match found.file_type() {
                FileType::RegularFile => Some(Kind::File),
                FileType::Directory => Some(Kind::Folder),
                _ => found.open()?.map_or(Ok(None), |inode| inode.kind())?,
            };
            let (Some(kind), stamp) = (kind, Stamp::of(&found.stat)) else { return Ok(()) };
            // A folder cannot be linked, so its path identifies it. A new file with the number of a deleted inode gets its
            // key, and then counts as a changed file.
            let identity = if kind == Kind::Folder { encode(&(&kind, found.path)) } else { encode(&(&kind, stamp.id())) }?;
            entries.push(Entry { name: Name { path: found.path.into(), key: digest(&identity) }, kind, stamp });
            writer.keep_alive()
        })?;
        entries.sort_unstable_by(|left, right| left.name.path.cmp(&right.name.path));
        Ok(Self { entries })
    }

    /// Finds changes of files that the pass has skipped or has already read.
    pub(super) fn verify(&self, tree: &Tree, writer: &mut Writer) -> Result<()> {
        let mut is_seen = vec![false; self.entries.len()];
        tree.walk(|found| {
            let index = self.position(found.path).ok_or_else(|| Error::new(CHANGED))?;
            ensure(self.entries[index].stamp == Stamp::of(&found.stat), CHANGED)?;
            is_seen[index] = true;
            writer.keep_alive()
        })?;
        is_seen.iter().position(|seen| !seen).map_or(Ok(()), |index| Err(Error::new(CHANGED).at(&self.entries[index].name.path)))
    }

    pub(super) fn keys(&self) -> HashSet<&Digest> {
        self.entries.iter().map(|entry| &entry.name.key).collect()
    }

    /// Each key that is also in `old` keeps its inode in the copy. All other files start empty.
    pub(super) fn send_names(&self, old: &[Name], writer: &mut Writer) -> Result<()> {
        let mut is_new = vec![true; self.entries.len()];
        let mut sources: HashMap<&Digest, &[u8]> = HashMap::with_capacity(self.entries.len());
        let mut removed = Vec::new();
        for name in old {
            match self.position(&name.path).filter(|&index| self.entries[index].name == *name) {
                Some(index) => {
                    is_new[index] = false;
                    sources.insert(&name.key, &name.path);
                }
                None => removed.push(name),
            }
        }
        let added = || self.entries.iter().zip(&is_new).filter_map(|(entry, is_new)| is_new.then_some(entry));

        // A renamed file waits in a temporary folder, because another file can still have its new name.
        let mut wanted: HashSet<_> = added().map(|entry| &entry.name.key).filter(|key| !sources.contains_key(key)).collect();
        let (folder, mut waiting) = (self.unused_name(old), Vec::new());
        for name in removed.into_iter().rev() {
            if wanted.remove(&name.key) {
                let path = format!("{folder}/{}", waiting.len());
                if waiting.is_empty() {
                    writer.change(folder.as_bytes(), Change::Create(Kind::Folder))?;
                }
                writer.change(path.as_bytes(), Change::Link(&name.path))?;
                waiting.push((&name.key, path));
            }
            writer.change(&name.path, Change::Remove)?;
        }
        sources.extend(waiting.iter().map(|(key, path)| (*key, path.as_bytes())));

        for Entry { name, kind, .. } in added() {
            let source = sources.insert(&name.key, &name.path);
            writer.change(&name.path, source.map_or_else(|| Change::Create(kind.clone()), Change::Link))?;
        }
        let mut temporary = waiting.iter().map(|(_, path)| path).chain((!waiting.is_empty()).then_some(&folder));
        temporary.try_for_each(|path| writer.change(path.as_bytes(), Change::Remove))
    }

    fn unused_name(&self, old: &[Name]) -> String {
        let mut number = 0_u64;
        loop {
            let name = format!(".ring-move-{number}");
            if self.position(name.as_bytes()).is_none() && old.binary_search_by(|old| (*old.path).cmp(name.as_bytes())).is_err() {
                return name;
            }
            number += 1;
        }
    }

    fn position(&self, path: &[u8]) -> Option<usize> {
        self.entries.binary_search_by(|entry| (*entry.name.path).cmp(path)).ok()
    }
}
