//! The files of an upgrade, and the switch to the new format.
//!
//! | identity file | `upgrade/chosen-FORMAT.snap` | meaning |
//! |---|---|---|
//! | old format | ignored | The previous program can start, and finds its data unchanged. |
//! | new format | exists | The control node has voted for this snapshot, and waits for the result. |
//! | new format | missing | The database has the new format. |

use std::fs;
use std::path::{Path, PathBuf};

use fail::fail_point;
use ring_state::State;
use ring_support::files::missing_ok;
use ring_types::{ClusterId, DataFormat};

use super::decision::Candidate;
use crate::disk::Disk;
use crate::disk::failure::Failure;
use crate::disk::identity::{DataDir, storage_error, sync_dir};
use crate::disk::row::read_row;
use crate::raft::types::{LogId, SnapshotMeta, StoredMembership, Vote, node_id};
use crate::snapshot::{SnapshotFile, SnapshotHeader, Snapshots, read_snapshot, write_snapshot};
use crate::{Cipher, Identity, StoreError};

/// A state in the new format, with its snapshot file.
#[derive(Clone)]
pub(super) struct Offer {
    pub(super) candidate: Candidate,
    pub(super) state: State,
    pub(super) membership: StoredMembership,
    pub(super) file: SnapshotFile,
}

impl Offer {
    fn new(state: State, last_log: LogId, membership: StoredMembership, file: SnapshotFile) -> Self {
        let voters = membership.membership().get_joint_config().clone();
        let candidate = Candidate { last_log, digest: ring_proto::rows::digest(&state).to_vec(), voters };
        Self { candidate, state, membership, file }
    }

    /// Writes the migrated data of this control node beside the original.
    pub(super) fn write(
        dir: &DataDir,
        owner: Identity,
        state: State,
        last: LogId,
        membership: StoredMembership,
    ) -> Result<Self, StoreError> {
        let root = dir.root();
        let path = folder(root).join("own.snap");
        let header = SnapshotHeader { last_log: Some(last), membership: membership.clone(), revision: state.revision() };
        let written =
            fs::create_dir_all(folder(root)).and_then(|()| write_snapshot(&path, &dir.cipher, owner.cluster, &header, &state));
        written.map_err(|e| storage_error("write", &path, &e))?;
        sync_dir(root)?;
        fail_point!("upgrade-after-copy");
        Ok(Self::new(state, last, membership, SnapshotFile::open(path)?))
    }

    pub(super) fn read(path: PathBuf, cipher: &Cipher, cluster: ClusterId) -> Result<Self, StoreError> {
        let file = SnapshotFile::open(path)?;
        let damaged = |cause: String| StoreError::Damaged { path: file.path.clone(), cause };
        let mut rows = Vec::new();
        let header = read_snapshot(&file, cluster, |key, row| read_row(cipher, key, row).map(|row| rows.push(row)));
        let header = header.map_err(|e| damaged(e.to_string()))?;
        let state = State::from_rows(header.revision, rows).map_err(|e| damaged(e.to_string()))?;
        let last = header.last_log.ok_or_else(|| damaged("the snapshot has no log entry".to_owned()))?;
        Ok(Self::new(state, last, header.membership, file))
    }

    /// Stores the vote for this offer. The previous program refuses the directory afterwards, so its log cannot grow any more.
    pub(super) fn choose(mut self, dir: &DataDir, owner: Identity) -> Result<Self, StoreError> {
        let path = chosen(dir.root(), DataFormat::CURRENT.0);
        fs::rename(&self.file.path, &path).map_err(|e| storage_error("rename", &self.file.path, &e))?;
        sync_dir(&folder(dir.root()))?;
        self.file.path = path;
        fail_point!("upgrade-before-vote");
        dir.set_current_format(owner)?;
        fail_point!("upgrade-after-vote");
        Ok(self)
    }

    /// Replaces the rows and the log with this chosen offer. After a crash, the next start repeats all of it.
    pub(super) fn install(&self, dir: DataDir, owner: Identity, term: u64) -> Result<(), StoreError> {
        let root = dir.root().to_owned();
        let snapshots = dir.snapshots();
        missing_ok(fs::remove_dir_all(&snapshots)).map_err(|e| storage_error("remove", &snapshots, &e))?;
        let last = self.candidate.last_log;
        let vote = Vote::new(term.max(last.leader_id.term), node_id(owner.member));
        let disk = Disk::open(dir, Failure::new())?;
        disk.replace_all(&self.state, &last, &self.membership, &vote)?;
        fail_point!("upgrade-after-rows");
        // Late control nodes fetch the current snapshot.
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership: self.membership.clone() };
        Snapshots::open(disk.dir(), owner.cluster, Failure::new())?.replace_current(&self.file, &meta)?;
        fail_point!("upgrade-after-snapshot");
        remove_folder(&root)
    }
}

fn folder(root: &Path) -> PathBuf {
    root.join("upgrade")
}

/// The snapshot for which a control node has voted, if its directory has this format.
pub(super) fn chosen(root: &Path, format: u32) -> PathBuf {
    folder(root).join(format!("chosen-{format}.snap"))
}

/// The file for a snapshot from another control node.
pub(super) fn received(root: &Path) -> PathBuf {
    folder(root).join("received.snap")
}

/// Ends an upgrade.
pub(crate) fn remove_folder(root: &Path) -> Result<(), StoreError> {
    missing_ok(fs::remove_dir_all(folder(root))).map_err(|e| storage_error("remove", &folder(root), &e))?;
    sync_dir(root)
}
