//! Compares the last upload, the new upload and the volume. It reads only the paths in which the uploads differ.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::entry::{Access, Entry, Files, same_content};
use super::stored::contains;
use super::unpacked::Listing;
use crate::error::{Context, Result, ensure};
use crate::inode::Inode;
use crate::tree::Tree;

/// The treatment of a volume that has files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// A conflict prevents all changes.
    Merge,
    /// The volume stays unchanged.
    Ignore,
    /// The upload wins conflicts.
    Overwrite,
}

pub(super) type Changes = BTreeMap<Vec<u8>, Change>;

#[derive(Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) base: Option<Entry>,
    /// The file in the volume at the time of the plan.
    pub(super) found: Option<Entry>,
    pub(super) action: Action,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Action {
    /// A folder stays while it has files.
    Remove,
    Write(Entry),
    SetAccess(Access),
}

impl Change {
    pub(super) fn written(&self) -> Option<&Entry> {
        if let Action::Write(entry) = &self.action { Some(entry) } else { None }
    }
}

pub(super) struct Plan<'a> {
    volume: &'a mut Tree,
    base: &'a Files,
    upload: &'a Files,
    policy: Policy,
    pub(super) changes: Changes,
    pub(super) conflicts: BTreeSet<Vec<u8>>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(volume: &'a mut Tree, base: &'a Files, upload: &'a Listing, policy: Policy) -> Result<Self> {
        let mut plan = Self { volume, base, upload: &upload.files, policy, changes: Changes::new(), conflicts: BTreeSet::new() };
        let paths: BTreeSet<_> = base.keys().chain(upload.files.keys()).collect();
        for path in paths.into_iter().filter(|path| base.get(*path) != upload.files.get(*path)) {
            if !upload.excluded.iter().any(|excluded| contains(excluded, path)) {
                plan.compare(path).map_err(|error| error.at(path))?;
            }
        }
        if plan.conflicts.is_empty() {
            for path in plan.changes.keys().cloned().collect::<Vec<_>>() {
                plan.check_possible(&path).map_err(|error| error.at(&path))?;
            }
        }
        Ok(plan)
    }

    fn compare(&mut self, path: &[u8]) -> Result<()> {
        let (base, new) = (self.base.get(path), self.upload.get(path));
        let found = Entry::find(self.volume, path, [base, new])?;
        let action = match (new, &found) {
            (None, Some(found)) if base.is_some_and(|base| base.has_type_of(found)) => Action::Remove,
            // The file is gone, or an instance has created another one in its place.
            (None, _) => return Ok(()),
            (Some(entry), _) if same_content(new, base) || same_content(new, found.as_ref()) => {
                let access = merge_access(base, entry, found.as_ref());
                if !found.as_ref().is_some_and(|found| found.has_type_of(entry) && found.access != access) {
                    return Ok(());
                }
                Action::SetAccess(access)
            }
            (Some(entry), _) => {
                self.add_parent(path)?;
                Action::Write(Entry { access: merge_access(base, entry, found.as_ref()), ..entry.clone() })
            }
        };
        if !matches!(action, Action::SetAccess(_)) && !same_content(base, found.as_ref()) {
            self.conflict(path);
        }
        self.changes.insert(path.to_vec(), Change { base: base.cloned(), found, action });
        Ok(())
    }

    /// Restores the parents of a written file, because an instance may have deleted or replaced them.
    fn add_parent(&mut self, path: &[u8]) -> Result<()> {
        let parent = &path[..path.iter().rposition(|&byte| byte == b'/').unwrap_or(0)];
        let Some(folder) = self.upload.get(parent).filter(|_| !self.changes.contains_key(parent)) else { return Ok(()) };
        let base = self.base.get(parent);
        let found = Entry::find(self.volume, parent, [base, None])?;
        match &found {
            Some(found) if found.is_folder() => return Ok(()),
            Some(_) => self.conflict(parent),
            None => self.add_parent(parent)?,
        }
        self.changes.insert(parent.to_vec(), Change { base: base.cloned(), found, action: Action::Write(folder.clone()) });
        Ok(())
    }

    fn conflict(&mut self, path: &[u8]) {
        if self.policy != Policy::Overwrite {
            self.conflicts.insert(path.to_vec());
        }
    }

    /// Finds the obstacles that would stop the merge in its middle.
    fn check_possible(&mut self, path: &[u8]) -> Result<()> {
        let (Some(change), Some((parent, _))) = (self.changes.get(path), self.volume.parent(path, Inode::child)?) else {
            return Ok(());
        };
        if matches!(change.action, Action::SetAccess(_)) {
            let user = rustix::process::geteuid();
            let is_owner = user.is_root() || change.found.as_ref().is_some_and(|found| found.access.owner.0 == user.as_raw());
            return ensure(is_owner, "cannot change the mode, because the agent is neither root nor the owner");
        }
        rustix::fs::access(parent.proc_path(), rustix::fs::Access::WRITE_OK).cannot("write to the folder of the file")?;
        if change.written().is_some() {
            let cause = "the upload replaces this folder with a file, but an instance has created files in it: delete them, or \
                         exclude the path";
            ensure(self.becomes_empty(path)?, cause)?;
        }
        Ok(())
    }

    /// Whether the plan removes everything below a path.
    fn becomes_empty(&mut self, path: &[u8]) -> Result<bool> {
        let Some(folder) = self.volume.find(path)?.filter(|inode| inode.file_type().is_dir()) else { return Ok(true) };
        for name in folder.names()? {
            let child = [path, b"/", &name].concat();
            if !self.changes.contains_key(&child) || !self.becomes_empty(&child)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Many entrypoints run `chown` or `chmod` on all files. So their owner stays, and their mode stays until the upload changes it.
fn merge_access(base: Option<&Entry>, new: &Entry, found: Option<&Entry>) -> Access {
    let Some(found) = found.filter(|found| found.has_type_of(new)) else { return new.access };
    let Some(base) = base else { return found.access };
    Access {
        owner: if found.access.owner == base.access.owner { new.access.owner } else { found.access.owner },
        mode: if new.access.mode == base.access.mode { found.access.mode } else { new.access.mode },
    }
}
