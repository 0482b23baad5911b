//! Executes a plan so that a crash leaves either no change, or all that is needed to complete it.
//!
//! The new files are first copied to a folder in the volume. The journal in this folder commits them. After that, each step is a
//! rename or a removal, and can be repeated.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use rustix::fs::{self, AtFlags, Mode, OFlags, RenameFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use super::base::Base;
use super::entry::{Content, Entry, same_content};
use super::plan::{Action, Change, Changes};
use super::stored::{self, BASE, STAGE};
use crate::error::{Context, Error, Result};
use crate::inode::Inode;
use crate::tree::Tree;

const JOURNAL: &str = "journal";

#[derive(Serialize, Deserialize)]
pub(super) struct Journal {
    /// The position of a change is the name of its staged file.
    pub(super) changes: Changes,
    /// None for a volume that keeps no base.
    pub(super) next: Option<Base>,
}

/// Whether [`recover`] has work. False for a volume that the agent cannot read.
pub fn is_interrupted(volume: &Path) -> bool {
    volume.join(STAGE).symlink_metadata().is_ok()
}

/// Completes or discards the merge that a crash has interrupted in a volume. It needs no upload.
pub fn recover(volume: &Path) -> Result<(), Error> {
    let mut volume = Tree::open(volume)?;
    let Some(stage) = volume.root.child(STAGE.as_bytes())? else { return Ok(()) };
    // With its own journal, any user of an instance could take over the files of other users.
    let is_own = stage.file_type().is_dir() && stage.stat.st_uid == rustix::process::geteuid().as_raw();
    match if is_own { stored::read::<Journal>(&stage, JOURNAL)? } else { None } {
        Some(journal) => journal.complete(&mut volume, &stage).map(drop),
        None => delete_stage(&volume),
    }
}

impl Journal {
    /// Copies the new files into the volume and commits them. Returns their folder. After an error, the volume is unchanged.
    pub(super) fn stage(&self, volume: &Tree, upload: &Path) -> Result<Inode> {
        let staged = || {
            let mut upload = Tree::open(upload)?;
            fs::mkdirat(&volume.root.fd, STAGE, Mode::RWXU).cannot("write to the volume")?;
            let stage = volume.root.child(STAGE.as_bytes())?.ok_or_else(vanished)?;
            for (number, (path, change)) in self.changes.iter().enumerate() {
                if let Some(entry) = change.written() {
                    copy((&mut upload, path), entry, (&stage, &number.to_string())).map_err(|error| error.at(path))?;
                }
            }
            volume.sync()?;
            stored::write(&stage, JOURNAL, self).map(|()| stage)
        };
        // If the deletion fails too, the next recovery repeats it.
        staged().inspect_err(|_| drop(delete_stage(volume)))
    }

    /// Returns the paths that it has left alone, because a running instance has changed them since the plan.
    pub(super) fn complete(self, volume: &mut Tree, stage: &Inode) -> Result<BTreeSet<Vec<u8>>> {
        let mut skipped = BTreeSet::new();
        for (path, change) in self.changes.iter().rev().filter(|(_, change)| needs_removal(change)) {
            if !remove(volume, path, change).map_err(|error| error.at(path))? {
                skipped.insert(path.clone());
            }
        }
        for (number, (path, change)) in self.changes.iter().enumerate() {
            if !put(volume, path, change, (stage, &number.to_string())).map_err(|error| error.at(path))? {
                skipped.insert(path.clone());
            }
        }
        volume.sync()?;
        if let Some(mut next) = self.next {
            // These paths keep their old base, so that the next merge compares them again.
            for (path, change) in self.changes.into_iter().filter(|(path, _)| skipped.contains(path)) {
                next.digest = None;
                next.files.remove(&path);
                next.files.extend(change.base.map(|entry| (path, entry)));
            }
            stored::write(&volume.root, BASE, &next)?;
        }
        delete_stage(volume).map(|()| skipped)
    }
}

fn copy((upload, path): (&mut Tree, &[u8]), entry: &Entry, (stage, name): (&Inode, &str)) -> Result<()> {
    match &entry.content {
        Content::Folder => fs::mkdirat(&stage.fd, name, Mode::RWXU).cannot("create the folder")?,
        Content::Symlink(target) => fs::symlinkat(&target[..], &stage.fd, name).cannot("create the link")?,
        Content::File { .. } | Content::Larger | Content::Special => {
            let source = upload.find(path)?.filter(|inode| inode.file_type().is_file()).ok_or_else(vanished)?;
            io::copy(&mut source.open(OFlags::RDONLY)?, &mut stored::create(stage, name.as_bytes())?).cannot("write the file")?;
        }
    }
    entry.access.apply(&stage.child(name.as_bytes())?.ok_or_else(vanished)?)
}

/// A rename cannot replace a folder with a file, or the reverse.
fn needs_removal(change: &Change) -> bool {
    match &change.action {
        Action::Remove => true,
        Action::Write(entry) => change.found.as_ref().is_some_and(|found| found.is_folder() != entry.is_folder()),
        Action::SetAccess(_) => false,
    }
}

/// Returns false if an instance has changed the file.
fn remove(volume: &mut Tree, path: &[u8], change: &Change) -> Result<bool> {
    let current = Entry::find(volume, path, [change.base.as_ref(), change.written()])?;
    let (Some(current), Some((parent, name))) = (current, volume.parent(path, Inode::child)?) else { return Ok(true) };
    if !same_content(Some(&current), change.found.as_ref()) {
        return Ok(same_content(Some(&current), change.written()));
    }
    match fs::unlinkat(&parent.fd, name, if current.is_folder() { AtFlags::REMOVEDIR } else { AtFlags::empty() }) {
        Err(Errno::NOTEMPTY | Errno::EXIST | Errno::NOENT) => Ok(true),
        result => result.cannot("remove the file").map(|()| true),
    }
}

/// Returns false if an instance has changed the file.
fn put(volume: &mut Tree, path: &[u8], change: &Change, (stage, staged): (&Inode, &str)) -> Result<bool> {
    let entry = match &change.action {
        Action::Remove => return Ok(true),
        Action::SetAccess(access) => return volume.find(path)?.map_or(Ok(()), |inode| access.apply(&inode)).map(|()| true),
        Action::Write(entry) => entry,
    };
    let current = Entry::find(volume, path, [change.base.as_ref(), Some(entry)])?;
    if !same_content(current.as_ref(), change.found.as_ref().filter(|_| !needs_removal(change))) {
        return Ok(same_content(current.as_ref(), Some(entry)));
    }
    let Some((parent, name)) = volume.parent(path, Inode::child)? else { return Ok(false) };
    let flags = if current.is_none() { RenameFlags::NOREPLACE } else { RenameFlags::empty() };
    let renamed = match fs::renameat_with(&stage.fd, staged, &parent.fd, name, flags) {
        // The file system does not support the flag.
        Err(Errno::INVAL) => fs::renameat(&stage.fd, staged, &parent.fd, name),
        result => result,
    };
    match renamed {
        Err(Errno::NOENT | Errno::EXIST | Errno::ISDIR) => Ok(false),
        result => result.cannot("replace the file").map(|()| true),
    }
}

fn delete_stage(volume: &Tree) -> Result<()> {
    let deleted = match fs::unlinkat(&volume.root.fd, STAGE, AtFlags::empty()) {
        // This function uses descriptors too, and follows no link.
        Err(Errno::ISDIR) => std::fs::remove_dir_all(Path::new(&volume.root.proc_path()).join(STAGE)),
        Err(Errno::NOENT) => Ok(()),
        result => result.map_err(Into::into),
    };
    deleted.cannot(format_args!("delete {STAGE}"))?;
    stored::sync(&volume.root)
}

fn vanished() -> Error {
    Error::new("another program has deleted a file of the upload")
}

#[cfg(test)]
mod tests;
