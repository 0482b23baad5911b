//! The state machine for openraft. It stores the rows of committed entries and publishes the new state.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fail::fail_point;
use futures::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend};
use ring_proto::Wire;
use ring_state::{RowKey, State};
use ring_types::Revision;
use rocksdb::WriteBatch;

use crate::Committed;
use crate::disk::flush::Flusher;
use crate::disk::{Disk, Loaded};
use crate::history::marks::mark_of;
use crate::raft::types::{EncodedEntry, Entry, EntryReply, LogId, SnapshotMeta, StoredMembership, Types};
use crate::snapshot::{SnapshotBuilder, SnapshotFile, Snapshots, read_snapshot};
use crate::state::row_writer::RowWriter;
use crate::state::view::View;

/// Maximum number of log entries in one batch. All their callers wait for the complete batch.
const MAX_BATCH: usize = 1024;
/// A batch also ends after this time, because the heartbeats of Raft need the same thread.
const MAX_BATCH_TIME: Duration = Duration::from_millis(20);
/// The first state in each period of this length is a checkpoint. The time is part of the state, so all members select the same.
const CHECKPOINT_MILLIS: i64 = 5000;

/// Rows, view and snapshots of one member.
pub(crate) struct StateMachine {
    disk: Arc<Disk>,
    rows: Arc<RowWriter>,
    flusher: Flusher,
    state: State,
    applied: Option<LogId>,
    membership: StoredMembership,
    view: Arc<View>,
    snapshots: Arc<Snapshots>,
}

/// Log entries that are applied in memory but not published yet.
#[derive(Default)]
struct PendingBatch {
    changed: Vec<RowKey>,
    answers: Vec<(ApplyResponder<Types>, EntryReply)>,
    entries: usize,
    revokes_access: bool,
    last_command: Option<EncodedEntry>,
}

impl StateMachine {
    pub(crate) fn new(disk: Arc<Disk>, flusher: Flusher, loaded: Loaded, snapshots: Arc<Snapshots>) -> (Self, Arc<View>) {
        let Loaded { state, applied, membership } = loaded;
        let view = View::new(state.clone(), applied);
        let rows = RowWriter::new(Arc::clone(&disk), state.clone());
        (Self { disk, rows, flusher, state, applied, membership, view: Arc::clone(&view), snapshots }, view)
    }

    fn apply_entry(&mut self, round: &mut PendingBatch, entry: &Entry) -> io::Result<EntryReply> {
        self.applied = Some(entry.log_id);
        round.entries += 1;
        match &entry.payload {
            EntryPayload::Blank => Ok(EntryReply(None)),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                Ok(EntryReply(None))
            }
            EntryPayload::Normal(command) => self.apply_command(round, entry.log_id.index, command),
        }
    }

    fn apply_command(&mut self, round: &mut PendingBatch, index: u64, command: &EncodedEntry) -> io::Result<EntryReply> {
        // Never skip an unreadable entry. Otherwise the states of the members would differ.
        let entry = ring_state::Entry::decode(&command.0)
            .map_err(|e| self.disk.damaged(format!("this release cannot read log entry {index}: {e}")))?;
        let period = self.state.clock().0 / CHECKPOINT_MILLIS;
        let applied = self.state.apply(Revision(index), &entry);
        if self.state.clock().0 / CHECKPOINT_MILLIS != period {
            self.view.set_checkpoint(self.state.clone());
        }
        round.last_command = Some(command.clone());
        round.revokes_access |= entry.command.revokes_access();
        round.changed.extend(applied.rows);
        Ok(EntryReply(Some(Committed { revision: applied.revision, reply: applied.reply })))
    }

    /// Publishes the new state and then sends the replies.
    async fn commit(&mut self, round: PendingBatch) -> io::Result<()> {
        let PendingBatch { mut changed, answers, entries, revokes_access, last_command } = round;
        if entries == 0 {
            return Ok(());
        }
        changed.sort_unstable();
        changed.dedup();
        // A large plan creates more events than a deployment keeps. Watchers never see the others.
        let before = self.view.state();
        changed.retain(|key| !matches!(key, RowKey::Event(..)) || self.state.row(key).is_some() || before.row(key).is_some());
        self.rows.add(Loaded { state: self.state.clone(), applied: self.applied, membership: self.membership.clone() }, &changed);
        // After a crash, a member answers stale reads before a leader commits its last batch again.
        // A start also reads the row of the cluster before it applies the log.
        if revokes_access || changed.iter().any(|key| matches!(key, RowKey::Meta)) {
            Arc::clone(&self.rows).write().await?;
            self.flusher.sync().await?;
        }
        if let Some(command) = last_command {
            self.view.set_mark(mark_of(self.state.revision().0, &command.0, self.state.clock()));
        }
        self.view.publish(&self.state, self.applied, changed.into());
        for (responder, answer) in answers {
            responder.send(answer);
        }
        Ok(())
    }
}

impl Drop for StateMachine {
    fn drop(&mut self) {
        // The last sync of the flusher follows. After an error, the log still has the entries.
        let _ = self.rows.write_blocking();
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        let (mut round, mut start) = (PendingBatch::default(), Instant::now());
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let answer = self.apply_entry(&mut round, &entry)?;
            round.answers.extend(responder.map(|responder| (responder, answer)));
            if round.entries == MAX_BATCH || start.elapsed() >= MAX_BATCH_TIME {
                self.commit(std::mem::take(&mut round)).await?;
                tokio::task::yield_now().await;
                start = Instant::now();
            }
        }
        self.commit(round).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        SnapshotBuilder::new(Arc::clone(&self.rows), Arc::clone(&self.snapshots), self.state.clone(), meta)
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        // Older rows must never be written after those of the snapshot.
        Arc::clone(&self.rows).write().await?;
        let (disk, snapshots, wanted) = (Arc::clone(&self.disk), Arc::clone(&self.snapshots), meta.clone());
        let state = tokio::task::spawn_blocking(move || install(&disk, &snapshots, &wanted, &snapshot));
        self.state = state.await.map_err(io::Error::other)??;
        self.rows = RowWriter::new(Arc::clone(&self.disk), self.state.clone());
        self.flusher.sync().await?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.view.replace(&self.state, self.applied);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, SnapshotFile>>> {
        Ok(self.snapshots.current())
    }
}

/// Installs a snapshot.
///
/// The file gets its final name first. After a crash it is newer than the rows, so it is installed again. All rows are written in
/// one batch.
fn install(disk: &Disk, snapshots: &Snapshots, meta: &SnapshotMeta, snapshot: &SnapshotFile) -> io::Result<State> {
    let mut batch = WriteBatch::default();
    disk.clear_rows(&mut batch);
    let mut rows = Vec::new();
    let read = read_snapshot(snapshot, snapshots.cluster(), |key, value| {
        rows.push(crate::disk::row::read_row(disk.cipher(), key, value)?);
        disk.put_stored(&mut batch, key, value);
        Ok(())
    });
    let header = read.map_err(|e| disk.damaged(e))?;
    let state = State::from_rows(header.revision, rows).map_err(|e| disk.damaged(e))?;
    disk.put_applied(&mut batch, meta.last_log_id.as_ref(), &meta.last_membership, header.revision);
    snapshots.replace_current(snapshot, meta).map_err(|e| disk.report_error(e))?;
    disk.write(batch)?;
    fail_point!("install-after-write");
    Ok(state)
}
