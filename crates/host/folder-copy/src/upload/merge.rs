//! Brings a volume up to date with an upload.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::base::{Base, Version};
use super::entry::Files;
use super::journal::{Journal, recover};
use super::plan::{Action, Change, Changes, Plan, Policy};
use super::stored::{self, BASE};
use super::unpacked::{Listing, Unpacked};
use crate::error::{Error, Result, quoted};
use crate::tree::{Tree, split};

/// Number of paths in the text of a conflict.
const MAX_NAMED: usize = 5;
/// Fewer deleted files are an ordinary change, also in a small folder.
const MANY_DELETIONS: usize = 5;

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
    #[error("the upload would delete {deleted} of the {total} files of the previous one, so it may come from another folder")]
    Deletion { deleted: usize, total: usize },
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
        // A rollback may delete all files that the later upload has added.
        if self.policy == Policy::Merge && !base.versions.iter().any(|known| known.digest == self.version.digest) {
            check_deletions(&base.files, &listing, &changes)?;
        }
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

/// Rejects the upload of an unrelated folder, such as the test data of a workstation. A rebuilt site with hashed names passes,
/// because it keeps its size and some of its paths.
fn check_deletions(base: &Files, upload: &Listing, changes: &Changes) -> Result<(), MergeError> {
    let is_excluded = |path: &[u8]| upload.excluded.iter().any(|excluded| stored::contains(excluded, path));
    let [old, new] = [base, &upload.files].map(|files| {
        files
            .iter()
            .filter(|(path, entry)| !entry.is_folder() && !is_excluded(path))
            .map(|(path, _)| path)
            .collect::<BTreeSet<_>>()
    });
    let deleted =
        old.iter().filter_map(|path| changes.get(*path)).filter(|change| matches!(change.action, Action::Remove)).count();
    let is_unrelated = old.intersection(&new).all(|path| split(path).any(|name| name.starts_with(b".")));
    if deleted >= MANY_DELETIONS && deleted * 2 > old.len() && (is_unrelated || new.len() * 2 < old.len()) {
        return Err(MergeError::Deletion { deleted, total: old.len() });
    }
    Ok(())
}

fn list(paths: &BTreeSet<Vec<u8>>) -> String {
    let named = paths.iter().take(MAX_NAMED).map(|path| quoted(path)).collect::<Vec<_>>().join(", ");
    if paths.len() > MAX_NAMED { format!("{named} and {} more", paths.len() - MAX_NAMED) } else { named }
}
