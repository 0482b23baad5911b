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

use crate::disk::{Disk, Loaded};

/// The first change after this time writes all rows. So the missing rows stand for at most this much work.
const INTERVAL: Duration = Duration::from_secs(2);
/// Limits the time for which one write delays the log.
const MAX_CHANGES: usize = 1 << 17;

/// Dropping the writer writes the remaining rows.
pub(crate) struct RowWriter {
    disk: Arc<Disk>,
    /// The state in the database.
    stored: State,
    stored_at: Instant,
    /// None if the database is up to date.
    latest: Option<Loaded>,
    changed: Vec<RowKey>,
}

impl RowWriter {
    pub(crate) fn new(disk: Arc<Disk>, stored: State) -> Self {
        Self { disk, stored, stored_at: Instant::now(), latest: None, changed: Vec::new() }
    }

    /// Records the state after a batch of entries.
    pub(crate) fn add(&mut self, latest: Loaded, changed: &[RowKey]) -> io::Result<()> {
        // A start reads these two rows before it applies the log.
        let is_urgent = changed.iter().any(|key| matches!(key, RowKey::Meta | RowKey::Level));
        self.disk.note_applied(latest.applied);
        self.latest = Some(latest);
        self.changed.extend_from_slice(changed);
        if is_urgent || self.changed.len() >= MAX_CHANGES || self.stored_at.elapsed() >= INTERVAL { self.write() } else { Ok(()) }
    }

    /// Writes all changes in one atomic batch.
    pub(crate) fn write(&mut self) -> io::Result<()> {
        let Some(Loaded { state, applied, membership }) = self.latest.take() else { return Ok(()) };
        self.changed.sort_unstable();
        self.changed.dedup();
        let mut batch = WriteBatch::default();
        for key in &self.changed {
            let row = state.row(key);
            if row.is_some() || self.stored.row(key).is_some() {
                self.disk.put_row(&mut batch, key, row.as_ref());
            }
        }
        self.disk.put_applied(&mut batch, applied.as_ref(), &membership, state.revision());
        fail_point!("apply-before-write");
        self.disk.write(batch)?;
        fail_point!("apply-after-write");
        (self.stored, self.stored_at, self.changed) = (state, Instant::now(), Vec::new());
        Ok(())
    }
}

impl Drop for RowWriter {
    fn drop(&mut self) {
        // The error is already reported, and the log still has the entries.
        let _ = self.write();
    }
}
