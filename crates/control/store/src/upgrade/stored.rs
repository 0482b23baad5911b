//! Reads all data of a stopped member, in any format, without changing it.

use std::path::Path;

use bytes::Bytes;
use openraft::EntryPayload;
use ring_proto::migrate::{Migrated, migrate};
use ring_state::State;
use ring_types::Revision;

use super::files::chosen;
use crate::disk::failure::Failure;
use crate::disk::identity::DataDir;
use crate::disk::{Disk, EncodedRows};
use crate::log::{self, UnappliedLog};
use crate::raft::types::{LogId, StoredMembership, index_of};
use crate::snapshot::{SnapshotFile, Snapshots, read_snapshot};
use crate::{Cipher, Identity, StoreError};

/// The data of a member in the current format. It includes all entries of the log, because each may have been acknowledged.
pub(crate) struct StoredData {
    pub(crate) state: State,
    pub(crate) last: LogId,
    pub(crate) membership: StoredMembership,
    /// The highest term that the member has seen.
    pub(crate) term: u64,
}

/// None for a member that has not received any data yet.
pub(crate) fn read(dir: DataDir, owner: Identity) -> Result<(DataDir, Option<StoredData>), StoreError> {
    if !dir.database().join("CURRENT").exists() {
        return Ok((dir, None));
    }
    let root = dir.root().to_owned();
    let snapshots = Snapshots::open(&dir, owner.cluster, Failure::new())?;
    let disk = Disk::open_read_only(dir)?;
    let mut base = disk.encoded_rows()?;
    // A crash has interrupted the installation of a snapshot.
    if let Some(newer) = snapshots.current().filter(|current| current.meta.last_log_id > base.applied) {
        base = snapshot_rows(disk.cipher(), &newer.snapshot, owner)?;
    }
    let log = log::read_unapplied(&disk, index_of(base.applied.as_ref()));
    let mut log = log.map_err(|e| StoreError::Damaged { path: root.clone(), cause: e.to_string() })?;
    // The vote of an unfinished upgrade has replaced the rows and the log.
    let chosen = chosen(&root, owner.format);
    if chosen.exists() {
        base = snapshot_rows(disk.cipher(), &SnapshotFile::open(chosen)?, owner)?;
        log.entries.clear();
    }
    Ok((disk.close(), replay(&root, base, log)?))
}

fn snapshot_rows(cipher: &Cipher, file: &SnapshotFile, owner: Identity) -> Result<EncodedRows, StoreError> {
    let mut rows = Vec::new();
    let header =
        read_snapshot(file, owner.cluster, |key, row| crate::disk::row::encoded_row(cipher, key, row).map(|row| rows.push(row)));
    let header = header.map_err(|e| StoreError::Damaged { path: file.path.clone(), cause: e.to_string() })?;
    Ok(EncodedRows { rows, revision: header.revision, applied: header.last_log, membership: header.membership })
}

fn replay(root: &Path, base: EncodedRows, log: UnappliedLog) -> Result<Option<StoredData>, StoreError> {
    let EncodedRows { rows, revision, applied, mut membership } = base;
    let mut last = applied;
    let mut tail: Vec<(Revision, Bytes)> = Vec::new();
    // A snapshot can be of a later term than entries with higher indexes. No quorum has stored those.
    for entry in log.entries.into_iter().filter(|entry| Some(entry.log_id) > applied) {
        let expected = index_of(last.as_ref()) + 1;
        if entry.log_id.index != expected {
            return Err(StoreError::Damaged { path: root.to_owned(), cause: format!("log entry {expected} is missing") });
        }
        last = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => membership = StoredMembership::new(last, members),
            EntryPayload::Normal(command) => tail.push((Revision(entry.log_id.index), command.0)),
        }
    }
    let Some(last) = last else { return Ok(None) };
    let migrated = migrate(revision, rows, tail);
    let Migrated { state, from, refused } =
        migrated.map_err(|e| StoreError::Migration { path: root.to_owned(), cause: e.to_string() })?;
    for (revision, reason) in refused {
        tracing::warn!(%revision, format = %from, "an entry at the end of the log has no effect: {reason}");
    }
    let term = log.vote.map_or(0, |vote| vote.leader_id.term);
    Ok(Some(StoredData { state, last, membership, term }))
}
