//! Recovery of a cluster with one member, from a backup or from the data of a stopped member.
//!
//! All log entries of a stopped member are applied, because they may have been acknowledged. The log itself is deleted. The
//! numbers of new entries start far above those of the previous incarnation, so that no revision is used twice.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;
use ring_proto::Wire;
use ring_state::{Command, Entry, Reply, State};
use ring_support::files::missing_ok;
use ring_types::{ClusterId, MemberId, RequestId, Revision, Timestamp};
use rocksdb::WriteBatch;

use crate::disk::failure::Failure;
use crate::disk::identity::{DataDir, storage_error as disk_error};
use crate::disk::{Disk, check_supported};
use crate::log::{self, UnappliedLog};
use crate::raft::types::{LogId, Membership, Peer, StoredMembership, Vote, index_of, log_id, node_id};
use crate::{Backup, StoreConfig, StoreError};

/// Gap between the last known index and the first one of the new incarnation.
const INDEX_GAP: u64 = 1_000_000_000;

/// The store of a stopped member, with all its data.
pub struct OfflineStore {
    disk: Arc<Disk>,
    me: MemberId,
    last: LogId,
    term: u64,
    /// The state after all entries of the log.
    pub state: State,
}

impl OfflineStore {
    /// Opens the store of a stopped member.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if the member is running, and all errors of opening a store.
    pub fn open(data_dir: &Path, cluster: ClusterId, member: MemberId) -> Result<Self, StoreError> {
        let dir = DataDir::lock(data_dir)?;
        dir.claim(cluster, member)?;
        let disk = Disk::open(dir, Failure::new())?;
        let damaged = |cause: String| StoreError::Damaged { path: data_dir.to_owned(), cause };
        let loaded = disk.load()?;
        let UnappliedLog { vote, last, entries } =
            log::read_unapplied(&disk, index_of(loaded.applied.as_ref())).map_err(|e| damaged(e.to_string()))?;
        let mut state = loaded.state;
        for entry in &entries {
            if let EntryPayload::Normal(command) = &entry.payload {
                let read = Entry::decode(&command.0);
                let index = entry.log_id.index;
                let read = read.map_err(|e| damaged(format!("this release cannot read log entry {index}: {e}")))?;
                state.apply(Revision(index), &read);
                disk.check_version(state.cluster_version())?;
            }
        }
        let last = last.max(loaded.applied).ok_or_else(|| damaged("the log is empty".to_owned()))?;
        let term = vote.map_or(0, |vote| vote.leader_id.term);
        Ok(Self { disk, me: member, last, term, state })
    }

    /// Term and index of the last log entry.
    pub fn last(&self) -> (u64, u64) {
        (self.last.leader_id.term, self.last.index)
    }

    /// Turns this member into a cluster of its own. `commands` are the first log entries.
    ///
    /// # Errors
    /// [`StoreError::Bootstrap`] if a command is rejected. Nothing has changed then.
    pub fn reinitialize(self, name: &str, address: &str, commands: Vec<Command>, at: Timestamp) -> Result<(), StoreError> {
        let begun = InitialState::new(self.state, self.last, commands, at)?;
        // The snapshots belong to the previous incarnation. The rows do not need them if the process ends here.
        let snapshots = self.disk.dir().snapshots();
        missing_ok(fs::remove_dir_all(&snapshots)).map_err(|e| disk_error("remove", &snapshots, &e))?;
        let peer = Peer { name: name.to_owned(), address: address.to_owned() };
        begun.write(&self.disk, self.term, self.me, peer)
    }
}

/// Creates a cluster with one member from a backup, in an empty directory. `commands` are the first log entries.
///
/// After an interruption, the next call starts again.
///
/// # Errors
/// [`StoreError::NotEmpty`], [`StoreError::Bootstrap`] if a command is rejected, and all errors of writing to the directory.
pub fn restore_backup(config: &StoreConfig, backup: Backup, commands: Vec<Command>, at: Timestamp) -> Result<(), StoreError> {
    let dir = DataDir::lock(&config.data_dir)?;
    check_supported(backup.state.cluster_version(), &config.data_dir)?;
    dir.begin_cluster(config.cluster, config.member)?;
    let begun = InitialState::new(backup.state, backup.last, commands, at)?;
    let disk = Disk::open(dir, Failure::new())?;
    let peer = Peer { name: config.name.clone(), address: config.address.clone() };
    begun.write(&disk, 0, config.member, peer)?;
    DataDir::finish_cluster(&config.data_dir)
}

/// The first state of a new incarnation.
struct InitialState {
    state: State,
    term: u64,
    index: u64,
}

impl InitialState {
    fn new(mut state: State, last: LogId, commands: Vec<Command>, at: Timestamp) -> Result<Self, StoreError> {
        let mut index = last.index.max(state.revision().0) + INDEX_GAP;
        for command in commands {
            index += 1;
            let entry = Entry { at, request: RequestId::NONE, command };
            if let Reply::Refused(refusal) = state.apply(Revision(index), &entry).reply {
                return Err(StoreError::Bootstrap { cause: refusal.to_string() });
            }
        }
        Ok(Self { state, term: last.leader_id.term, index })
    }

    /// Writes all data in one batch.
    fn write(self, disk: &Disk, term: u64, me: MemberId, peer: Peer) -> Result<(), StoreError> {
        let term = term.max(self.term) + 1;
        let (me, last) = (node_id(me), log_id(term, self.index));
        let membership = Membership::new(vec![BTreeSet::from([me])], BTreeMap::from([(me, peer)]));
        let membership = membership.map_err(|e| StoreError::Bootstrap { cause: e.to_string() })?;
        let mut batch = WriteBatch::default();
        disk.clear_rows(&mut batch);
        for row in self.state.rows() {
            disk.put_row(&mut batch, &row.key(), Some(&row));
        }
        let membership = StoredMembership::new(Some(last), membership);
        disk.put_applied(&mut batch, Some(&last), &membership, self.state.revision());
        log::put_empty_log(disk, &mut batch, &last, &Vote::new(term, me));
        let failed = |e: std::io::Error| disk_error("write to", &disk.dir().database(), &e);
        disk.write(batch).map_err(failed)?;
        disk.flush().map_err(failed)
    }
}
