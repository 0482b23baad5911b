//! Saves the state of a stopped member and empties its store, so that the leader sends the state of the cluster.

use std::fs;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use ring_support::files::{NewFile, missing_ok};

use super::abstention;
use crate::disk::Disk;
use crate::disk::failure::Failure;
use crate::disk::identity::{DataDir, storage_error};
use crate::raft::replica::Replica;
use crate::snapshot::backup::write_backup;
use crate::{StoreError, wall_clock};

const FOLDER: &str = "set-aside";
const EXTENSION: &str = "snapshot";
/// The oldest files above this number are deleted.
const MAX_FILES: usize = 10;

impl Replica {
    /// After a crash at any step, the member finds the difference again, or is empty.
    pub(crate) fn set_aside(&self) -> Result<(), StoreError> {
        let dir = DataDir::lock(&self.config.data_dir, &self.config.cipher)?;
        let is_superseded = matches!(self.failure.get(), Some(StoreError::Superseded { .. }));
        // The members of a halted cluster have one state, and the new incarnation begins with it.
        if !is_superseded || self.view.state().halt().is_none() {
            self.save_state(&dir.root().join(FOLDER))?;
        }
        // A member has promised nothing in a new incarnation, whose first election needs its vote.
        if is_superseded { abstention::cancel(dir.root()) } else { abstention::begin(dir.root()) }?;
        let snapshots = dir.snapshots();
        missing_ok(fs::remove_dir_all(&snapshots)).map_err(|e| storage_error("remove", &snapshots, &e))?;
        Disk::open(dir, Failure::new())?.clear(!is_superseded)
    }

    fn save_state(&self, folder: &Path) -> Result<(), StoreError> {
        let (state, Some(last)) = self.view.state_with_position() else { return Ok(()) };
        if state.meta().is_none() {
            return Ok(());
        }
        let path = folder.join(format!("{}.{EXTENSION}", wall_clock().0));
        let save = || {
            fs::create_dir_all(folder)?;
            let file = NewFile::create(&path)?;
            let mut out = BufWriter::new(file.file());
            write_backup(&mut out, &self.config.cipher, &state, last, wall_clock(), env!("CARGO_PKG_VERSION"))?;
            out.flush()?;
            drop(out);
            file.commit()?;
            saved(&self.config.data_dir).iter().rev().skip(MAX_FILES).try_for_each(fs::remove_file)
        };
        save().map_err(|e| storage_error("write", &path, &e))
    }
}

/// The saved states, the oldest first.
pub(crate) fn saved(data_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::canonicalize(data_dir.join(FOLDER)).and_then(fs::read_dir).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == EXTENSION));
    files.sort();
    files
}
