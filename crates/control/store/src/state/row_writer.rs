//! Writes changed rows to the database, for many log entries at once.
//!
//! The log makes a change durable, and the rows only shorten the next start. Under load, most rows change again or are deleted within
//! seconds. After a crash, the start applies the entries whose rows are missing, see [`Disk::note_applied`].

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fail::fail_point;
use ring_state::{RowKey, State};
use rocksdb::WriteBatch;
use tokio::task::spawn_blocking;

use crate::disk::{Disk, Loaded};
use crate::lock::Mutex;

/// The first change after this time starts a write. So the missing rows stand for at most this much work.
const INTERVAL: Duration = Duration::from_secs(5);
/// Limits the time for which one write blocks the database.
const MAX_CHANGES: usize = 1 << 17;

pub(crate) struct RowWriter {
    disk: Arc<Disk>,
    /// The state in the database. A write holds the lock. None after a failed write, because the next one would lack its rows.
    stored: Mutex<Option<State>>,
    unwritten: Mutex<Unwritten>,
}

#[derive(Default)]
struct Unwritten {
    latest: Option<Loaded>,
    changed: Vec<RowKey>,
    since: Option<Instant>,
    is_due: bool,
}

impl RowWriter {
    pub(crate) fn new(disk: Arc<Disk>, stored: State) -> Arc<Self> {
        Arc::new(Self { disk, stored: Mutex::new(Some(stored)), unwritten: Mutex::default() })
    }

    /// Records the state after a batch of entries.
    pub(crate) fn add(self: &Arc<Self>, latest: Loaded, changed: &[RowKey]) {
        self.disk.note_applied(latest.applied);
        let mut unwritten = self.unwritten.lock();
        unwritten.latest = Some(latest);
        unwritten.changed.extend_from_slice(changed);
        let age = unwritten.since.get_or_insert_with(Instant::now).elapsed();
        if !unwritten.is_due && (age >= INTERVAL || unwritten.changed.len() >= MAX_CHANGES) {
            unwritten.is_due = true;
            let writer = Arc::clone(self);
            // An error stops the store.
            spawn_blocking(move || writer.write_blocking());
        }
    }

    /// Returns when the database has all changes so far.
    pub(crate) async fn write(self: Arc<Self>) -> io::Result<()> {
        spawn_blocking(move || self.write_blocking()).await.map_err(io::Error::other)?
    }

    /// Writes all changes in one atomic batch.
    pub(crate) fn write_blocking(&self) -> io::Result<()> {
        let mut stored = self.stored.lock();
        let before = stored.take().ok_or_else(|| io::Error::other("an earlier write of rows has failed"))?;
        let Unwritten { latest, mut changed, .. } = std::mem::take(&mut *self.unwritten.lock());
        let Some(Loaded { state, applied, membership }) = latest else {
            *stored = Some(before);
            return Ok(());
        };
        changed.sort_unstable();
        changed.dedup();
        let mut batch = WriteBatch::default();
        for key in &changed {
            let row = state.row(key);
            if row.is_some() || before.row(key).is_some() {
                self.disk.put_row(&mut batch, key, row.as_ref());
            }
        }
        self.disk.put_applied(&mut batch, applied.as_ref(), &membership, state.revision());
        fail_point!("apply-before-write");
        self.disk.write(batch)?;
        fail_point!("apply-after-write");
        *stored = Some(state);
        Ok(())
    }
}
