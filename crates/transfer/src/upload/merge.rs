//! Brings a volume up to date with an upload.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::base::{Base, Version};
use super::journal::{Journal, recover};
use super::plan::{Action, Change, Changes, Plan, Policy};
use super::stored::{self, BASE};
use super::unpacked::Unpacked;
use crate::error::{Error, Result, quoted};
use crate::tree::Tree;

/// Number of paths in the text of a conflict.
const MAX_NAMED: usize = 5;

/// The start of one instance with an upload into a volume.
#[derive(Clone, Debug)]
pub struct Merge {
    pub volume: PathBuf,
    pub upload: Unpacked,
    pub policy: Policy,
    pub version: Version,
    /// Digests of the uploads that deployments still have. A restart with an earlier upload does not replace one of them.
    pub current_uploads: BTreeSet<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("both the upload and an instance have changed {}", list(.0))]
    Conflict(BTreeSet<Vec<u8>>),
    #[error(transparent)]
    Failed(#[from] Error),
}

impl Merge {
    /// Finds the conflicts that [`Self::apply`] would find now. It writes nothing of this upload.
    pub fn check(&self) -> Result<(), MergeError> {
        self.plan().map(drop)
    }

    /// Returns the number of changed files, after they are on the disk.
    pub fn apply(&self) -> Result<usize, MergeError> {
        let Some(journal) = self.plan()? else { return Ok(0) };
        let (mut volume, count) = (Tree::open(&self.volume)?, journal.changes.len());
        if count == 0 {
            journal.next.map_or(Ok(()), |next| stored::write(&volume.root, BASE, &next))?;
            return Ok(0);
        }
        let stage = journal.stage(&volume, &self.upload.files())?;
        let skipped = journal.complete(&mut volume, &stage)?;
        if skipped.is_empty() { Ok(count) } else { Err(MergeError::Conflict(skipped)) }
    }

    /// None if neither the files nor the base change.
    pub(super) fn plan(&self) -> Result<Option<Journal>, MergeError> {
        recover(&self.volume)?;
        let mut volume = Tree::open(&self.volume)?;
        // A volume with a base is not new, even if an instance has deleted all files.
        let is_new = volume.root.names()?.iter().all(|name| name == b"lost+found");
        if self.policy == Policy::Ignore && !is_new {
            return Ok(None);
        }
        let mut base: Base = stored::read(&volume.root, BASE)?.unwrap_or_default();
        if base.digest.as_ref() == Some(&self.version.digest) {
            return Ok(base.record(&self.version).then(|| Journal { changes: Changes::new(), next: Some(base) }));
        }
        if base.is_repeated(&self.version) {
            if base.digest.as_ref().is_some_and(|digest| self.current_uploads.contains(digest)) {
                return Ok(None);
            }
            // The files go back in time, so the uploads in between must count as new again.
            let position = base.versions.iter().rposition(|known| known.digest == self.version.digest);
            base.versions.truncate(position.map_or(0, |position| position + 1));
        }
        let listing = self.upload.listing()?;
        let Plan { mut changes, conflicts, .. } = Plan::new(&mut volume, &base.files, &listing, self.policy)?;
        if !conflicts.is_empty() {
            return Err(MergeError::Conflict(conflicts));
        }
        if let Some(root) = listing.files.get(&Vec::new()).filter(|_| is_new) {
            changes.insert(Vec::new(), Change { base: None, found: None, action: Action::SetAccess(root.access) });
        }
        base.record(&self.version);
        let next = Base { digest: Some(self.version.digest.clone()), files: listing.files, ..base };
        // Some databases reject unknown files in their folder.
        Ok(Some(Journal { changes, next: (self.policy != Policy::Ignore).then_some(next) }))
    }
}

fn list(paths: &BTreeSet<Vec<u8>>) -> String {
    let named = paths.iter().take(MAX_NAMED).map(|path| quoted(path)).collect::<Vec<_>>().join(", ");
    if paths.len() > MAX_NAMED { format!("{named} and {} more", paths.len() - MAX_NAMED) } else { named }
}
