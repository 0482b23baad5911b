//! The RocksDB database of a member.
//!
//! All data shares one write-ahead log. So the state on disk is never newer than the Raft log, and the vote is never older.
//! Writes go to the memtable and to the buffer of the write-ahead log. `flush` makes all of them durable. Only the flush thread
//! calls it, see [`flush`]. Async code adds its writes to the [`batch_queue`].

pub(crate) mod batch_queue;
pub(crate) mod cipher;
pub(crate) mod failpoint;
pub(crate) mod failure;
pub(crate) mod flush;
pub(crate) mod identity;
pub(crate) mod row;
pub(crate) mod sync_marker;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fail::fail_point;
use prost::Message;
use ring_proto::raft::v1 as wire;
use ring_state::{Row, RowKey, State};
use ring_types::Revision;
use rocksdb::{
    BlockBasedOptions, BottommostLevelCompaction, Cache, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB,
    DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME, ErrorKind, FlushOptions, IteratorMode, LogLevel, Options, WriteBatch,
};
use tokio::sync::watch;

use self::batch_queue::BatchQueue;
use self::cipher::{Cipher, is_sealed};
use self::failure::{Failure, ReportOrder};
use self::identity::{DataDir, storage_error};
use self::row::{EncodedRow, encoded_row, read_row, stored_key, stored_row};
use self::sync_marker::SyncMarker;
use crate::StoreError;
use crate::lock::Mutex;
use crate::raft::codec::{self, CodecError};
use crate::raft::types::{LogId, StoredMembership, Vote};

const META: &str = "raft_meta";
const LOG: &str = "raft_log";
const STATE: &str = "state";
/// Key in `raft_meta` of the last log entry whose rows are stored.
const APPLIED: &[u8] = b"applied";
/// Key in `raft_meta` of the last log entry that a start has to apply.
const REPLAY_END: &[u8] = b"replay_end";
/// Size of the write-ahead logs above which RocksDB flushes all column families. Otherwise a rarely written family would keep old
/// logs forever.
const WAL_LIMIT: u64 = 32 << 20;
/// The column families with the size of a memtable, and the number of memtables that a slow disk can keep before writes have to wait.
///
/// Nothing reads a memtable, so its only use is to collect the writes for one file. Only files of the state overlap in many keys, so
/// only their number causes much compaction.
const FAMILIES: [(&str, usize, i32); 4] =
    [(DEFAULT_COLUMN_FAMILY_NAME, 256 << 10, 2), (META, 256 << 10, 8), (LOG, 1 << 20, 16), (STATE, 2 << 20, 8)];
/// Size of the block cache, which all column families share.
///
/// The state and the latest log entries are in memory. So files are read only at startup and for members that were offline. Each
/// family needs this cache, also the unused `default`. Otherwise RocksDB creates one of 32 MB for it.
const BLOCK_CACHE: usize = 4 << 20;

/// The database of a member.
pub(crate) struct Disk {
    // The order of the fields matters. First the database closes, then the directory is unlocked, then `closed` notifies the
    // waiting tasks.
    db: DB,
    dir: DataDir,
    marker: SyncMarker,
    queue: BatchQueue,
    /// Number of the last synced write.
    synced: AtomicU64,
    replay_end: Mutex<Option<LogId>>,
    failure: Failure,
    report_order: ReportOrder,
    closed: watch::Sender<()>,
}

/// The state on disk with its position in the log.
#[derive(Default)]
pub(crate) struct Loaded {
    pub(crate) state: State,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

/// Rows in any format, with their position in the log.
#[derive(Default)]
pub(crate) struct EncodedRows {
    pub(crate) rows: Vec<EncodedRow>,
    pub(crate) revision: Revision,
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: StoredMembership,
}

impl Disk {
    pub(crate) fn open(dir: DataDir, failure: Failure) -> Result<Arc<Self>, StoreError> {
        Self::open_with(dir, failure, |path, families| DB::open_cf_descriptors(&options(), path, families)).map(Arc::new)
    }

    /// Changes no file of the database, so that a program with an older RocksDB can still open it.
    pub(crate) fn open_read_only(dir: DataDir) -> Result<Self, StoreError> {
        Self::open_with(dir, Failure::new(), |path, families| {
            DB::open_cf_descriptors_read_only(&options(), path, families, false)
        })
    }

    /// Closes the database, and keeps the lock of the directory.
    pub(crate) fn close(self) -> DataDir {
        self.dir
    }

    fn open_with(
        dir: DataDir,
        failure: Failure,
        open: impl FnOnce(&Path, Vec<ColumnFamilyDescriptor>) -> Result<DB, rocksdb::Error>,
    ) -> Result<Self, StoreError> {
        let path = dir.database();
        let mark = SyncMarker::open(dir.root())?;
        let was_synced = mark.read()?.unwrap_or_default();
        let cache = Cache::new_lru_cache(BLOCK_CACHE);
        let families = FAMILIES.map(|(name, size, count)| ColumnFamilyDescriptor::new(name, family_options(&cache, size, count)));
        let db = open(&path, families.into()).map_err(|e| open_error(&path, &e))?;
        let found = db.latest_sequence_number();
        if found < was_synced {
            let cause = format!("synced writes are missing: the database has {found} of {was_synced}");
            return Err(StoreError::Damaged { path, cause });
        }
        let disk = Self {
            db,
            dir,
            marker: mark,
            queue: BatchQueue::default(),
            synced: AtomicU64::new(found),
            replay_end: Mutex::default(),
            failure,
            report_order: ReportOrder::default(),
            closed: watch::channel(()).0,
        };
        if disk.has_other_key() { Err(StoreError::WrongKey { path: disk.dir.root().to_owned() }) } else { Ok(disk) }
    }

    /// A wrong key must not look like damage, because the remedy for damage is to delete the data.
    fn has_other_key(&self) -> bool {
        let first = |family| self.db.iterator_cf(family, IteratorMode::Start).map_while(Result::ok).take(2);
        let sealed: Vec<_> = first(self.state()).chain(first(self.log())).filter(|(_, value)| is_sealed(value)).collect();
        !sealed.is_empty() && sealed.iter().all(|(key, value)| self.cipher().open(key, value).is_err())
    }

    pub(crate) fn cipher(&self) -> &Cipher {
        &self.dir.cipher
    }

    /// The receiver returns an error when another process can use the directory.
    pub(crate) fn closed(&self) -> watch::Receiver<()> {
        self.closed.subscribe()
    }

    pub(crate) fn dir(&self) -> &DataDir {
        &self.dir
    }

    pub(crate) fn db(&self) -> &DB {
        &self.db
    }

    pub(crate) fn meta(&self) -> &ColumnFamily {
        self.family(META)
    }

    pub(crate) fn log(&self) -> &ColumnFamily {
        self.family(LOG)
    }

    fn state(&self) -> &ColumnFamily {
        self.family(STATE)
    }

    #[allow(clippy::expect_used)] // `open` creates all column families.
    fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("the column family is open")
    }

    pub(crate) fn queue(&self) -> &BatchQueue {
        &self.queue
    }

    /// Writes a batch, which can block. It is visible immediately, and durable after the next flush.
    pub(crate) fn write(&self, batch: WriteBatch) -> std::io::Result<()> {
        // Rows must follow the log entries that changed them.
        self.queue.drain(|queued| self.write_batch(queued))?;
        self.write_batch(batch)
    }

    fn write_batch(&self, batch: WriteBatch) -> std::io::Result<()> {
        self.report_order.write(|| self.db.write(batch), |e| self.fail("write to", &e))
    }

    /// Makes all previous writes durable, including the queued ones.
    pub(crate) fn flush(&self) -> std::io::Result<()> {
        fail_point!("sync-fails", |_| Err(self.report_error(StoreError::Disk {
            action: "sync",
            path: self.dir.database(),
            cause: "no space left on device".to_owned(),
        })));
        self.queue.drain(|queued| self.write_batch(queued))?;
        let written = self.db.latest_sequence_number();
        self.report_order.sync(|| self.db.flush_wal(true), |e| self.fail("sync", &e))?;
        self.synced.fetch_max(written, Ordering::Relaxed);
        Ok(())
    }

    /// Stores the position of the last `flush` in the sync marker. It is a separate function, so that callers who wait for a sync
    /// do not wait for this.
    pub(crate) fn write_marker(&self) -> std::io::Result<()> {
        self.marker.write(self.synced.load(Ordering::Relaxed)).map_err(|e| self.report_error(e))
    }

    /// Reports a storage error, which stops the store.
    pub(crate) fn fail(&self, action: &'static str, cause: &rocksdb::Error) -> std::io::Error {
        let path = self.dir.database();
        self.failure.report(match cause.kind() {
            ErrorKind::Corruption => StoreError::Damaged { path, cause: cause.to_string() },
            _ => StoreError::Disk { action, path, cause: cause.to_string() },
        });
        std::io::Error::other(cause.to_string())
    }

    /// Reports damaged data, which stops the store.
    pub(crate) fn damaged(&self, cause: impl ToString) -> std::io::Error {
        self.failure.report(StoreError::Damaged { path: self.dir.root().to_owned(), cause: cause.to_string() });
        std::io::Error::new(std::io::ErrorKind::InvalidData, cause.to_string())
    }

    /// Reports any other storage error, which stops the store.
    pub(crate) fn report_error(&self, error: StoreError) -> std::io::Error {
        let cause = std::io::Error::other(error.to_string());
        self.failure.report(error);
        cause
    }

    /// Loads the state.
    pub(crate) fn load(&self) -> Result<Loaded, StoreError> {
        let Some((applied, membership, revision)) = self.position()? else { return Ok(Loaded::default()) };
        let state = State::from_rows(revision, self.rows(read_row)?);
        Ok(Loaded { state: state.map_err(|e| self.unreadable(e))?, applied, membership })
    }

    pub(crate) fn encoded_rows(&self) -> Result<EncodedRows, StoreError> {
        let Some((applied, membership, revision)) = self.position()? else { return Ok(EncodedRows::default()) };
        Ok(EncodedRows { rows: self.rows(encoded_row)?, revision, applied, membership })
    }

    fn position(&self) -> Result<Option<(Option<LogId>, StoredMembership, Revision)>, StoreError> {
        let record = self.db.get_pinned_cf(self.meta(), APPLIED).map_err(|e| self.unreadable(e))?;
        record.map(|record| applied_from(&record)).transpose().map_err(|e| self.unreadable(e))
    }

    fn rows<T>(&self, read: impl Fn(&Cipher, &[u8], &[u8]) -> Result<T, String>) -> Result<Vec<T>, StoreError> {
        let rows = self.db.iterator_cf(self.state(), IteratorMode::Start).map(|item| {
            let (key, value) = item.map_err(|e| e.to_string())?;
            read(self.cipher(), &key, &value)
        });
        rows.collect::<Result<_, _>>().map_err(|e| self.unreadable(e))
    }

    fn unreadable(&self, cause: impl ToString) -> StoreError {
        StoreError::Damaged { path: self.dir.database(), cause: cause.to_string() }
    }

    /// Replaces all data in one durable batch: these rows, and an empty log that continues after `last`.
    pub(crate) fn replace_all(
        &self,
        state: &State,
        last: &LogId,
        membership: &StoredMembership,
        vote: &Vote,
    ) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        self.clear_rows(&mut batch);
        for row in state.rows() {
            self.put_row(&mut batch, &row.key(), Some(&row));
        }
        self.put_applied(&mut batch, Some(last), membership, state.revision());
        batch.delete_cf(self.meta(), REPLAY_END);
        crate::log::put_empty_log(self, &mut batch, last, vote);
        let written = self.write(batch).and_then(|()| self.flush()).and_then(|()| self.drop_deleted());
        written.map_err(|e| storage_error("write to", &self.dir.database(), &e))
    }

    /// Deletes all rows and the log in one write.
    pub(crate) fn clear(&self, keeps_vote: bool) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        self.clear_rows(&mut batch);
        batch.delete_cf(self.meta(), APPLIED);
        batch.delete_cf(self.meta(), REPLAY_END);
        crate::log::put_no_log(self, &mut batch, keeps_vote);
        self.write(batch).and_then(|()| self.flush()).map_err(|e| storage_error("write to", &self.dir.database(), &e))
    }

    /// Rewrites all files, because deleted values of an earlier format are readable in them.
    fn drop_deleted(&self) -> std::io::Result<()> {
        let families = FAMILIES.map(|(name, ..)| self.family(name));
        self.db.flush_cfs_opt(&families, &FlushOptions::default()).map_err(|e| self.fail("write to", &e))?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        for family in [self.log(), self.state()] {
            self.db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        }
        Ok(())
    }

    /// Adds a changed or deleted row to a batch.
    pub(crate) fn put_row(&self, batch: &mut WriteBatch, key: &RowKey, row: Option<&Row>) {
        let stored = stored_key(key);
        match row {
            Some(row) => batch.put_cf(self.state(), &stored, stored_row(self.cipher(), &stored, row)),
            None => batch.delete_cf(self.state(), stored),
        }
    }

    /// Adds an encoded row to a batch.
    pub(crate) fn put_stored(&self, batch: &mut WriteBatch, key: &[u8], row: &[u8]) {
        batch.put_cf(self.state(), key, row);
    }

    /// Adds the deletion of all rows to a batch.
    pub(crate) fn clear_rows(&self, batch: &mut WriteBatch) {
        batch.delete_range_cf(self.state(), [0_u8].as_slice(), [u8::MAX].as_slice());
    }

    /// Records an entry that is applied in memory. The next append stores its position, so a crash takes back only the last batch,
    /// until the leader commits it again.
    pub(crate) fn note_applied(&self, applied: Option<LogId>) {
        *self.replay_end.lock() = applied;
    }

    pub(crate) fn put_replay_end(&self, batch: &mut WriteBatch) {
        if let Some(end) = self.replay_end.lock().take() {
            batch.put_cf(self.meta(), REPLAY_END, codec::log_id_to(&end).encode_to_vec());
        }
    }

    /// The stored position of [`Self::note_applied`]. The rows can be newer.
    pub(crate) fn replay_end(&self) -> std::io::Result<Option<LogId>> {
        let stored = self.db.get_cf(self.meta(), REPLAY_END).map_err(|e| self.fail("read", &e))?;
        let end = stored.map(|bytes| codec::decode("end of the replay", &bytes[..])).transpose().map_err(|e| self.damaged(e))?;
        Ok(end.map(codec::log_id_from))
    }

    /// Adds the position in the log to a batch.
    pub(crate) fn put_applied(
        &self,
        batch: &mut WriteBatch,
        applied: Option<&LogId>,
        membership: &StoredMembership,
        revision: Revision,
    ) {
        let record = wire::Applied {
            log_id: applied.map(codec::log_id_to),
            membership: Some(codec::stored_membership_to(membership)),
            revision: revision.0,
        };
        batch.put_cf(self.meta(), APPLIED, record.encode_to_vec());
    }
}

fn applied_from(record: &[u8]) -> Result<(Option<LogId>, StoredMembership, Revision), CodecError> {
    let record: wire::Applied = codec::decode("applied record", record)?;
    let membership = codec::stored_membership_from(record.membership)?;
    Ok((record.log_id.map(codec::log_id_from), membership, Revision(record.revision)))
}

fn options() -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // A power failure leaves an incomplete record at the end, which was never acknowledged. Any other error is damage. The
    // default of RocksDB would silently drop everything after it.
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_paranoid_checks(true);
    options.set_manual_wal_flush(true);
    // Without concurrent inserts, a memtable starts its search at the previous key. The keys of all batches are sorted.
    options.set_allow_concurrent_memtable_write(false);
    options.set_max_total_wal_size(WAL_LIMIT);
    options.set_max_open_files(256);
    options.set_log_level(LogLevel::Warn);
    options.set_max_log_file_size(4 << 20);
    options.set_keep_log_file_num(4);
    options
}

fn family_options(cache: &Cache, memtable_size: usize, memtables: i32) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    let mut options = Options::default();
    options.set_block_based_table_factory(&blocks);
    options.set_write_buffer_size(memtable_size);
    options.set_max_write_buffer_number(memtables);
    options.set_compression_type(rocksdb::DBCompressionType::Lz4);
    options
}

fn open_error(path: &Path, error: &rocksdb::Error) -> StoreError {
    let (path, cause): (PathBuf, String) = (path.to_owned(), error.to_string());
    match error.kind() {
        ErrorKind::Corruption => StoreError::Damaged { path, cause },
        ErrorKind::IOError if cause.contains("LOCK") => StoreError::Locked { path },
        // RocksDB refers to a missing file.
        ErrorKind::IOError if cause.contains("No such file") => StoreError::Damaged { path, cause },
        _ => StoreError::Disk { action: "open", path, cause },
    }
}
