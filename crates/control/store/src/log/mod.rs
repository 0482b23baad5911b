//! The Raft log and the vote on disk.

mod entry_cache;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use bytes::Bytes;
use fail::fail_point;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use prost::Message;
use rocksdb::{Direction, IteratorMode, ReadOptions, WriteBatch};

use self::entry_cache::{EntryCache, entry_size};
use crate::StoreError;
use crate::disk::Disk;
use crate::disk::flush::{Flusher, SyncRequest};
use crate::lock::{Mutex, MutexGuard};
use crate::raft::codec;
use crate::raft::types::{Entry, LogId, Types, Vote};

const VOTE: &[u8] = b"vote";
const PURGED: &[u8] = b"purged";
/// Approximate size of the entries in one message to a follower.
const MESSAGE_BYTES: usize = 1 << 20;
/// Size of the queued writes above which Raft waits for the disk. A leader then sends no heartbeats, so a faster member replaces it.
const MAX_UNWRITTEN_BYTES: usize = 64 << 20;

/// The vote and the limits of the log, with its latest entries.
#[derive(Debug, Default)]
struct LogSummary {
    vote: Option<Vote>,
    purged: Option<LogId>,
    /// Index of the first stored entry.
    first: Option<u64>,
    last: Option<LogId>,
    cache: EntryCache,
}

impl LogSummary {
    /// The part of `start..end` that the log has.
    fn clamp(&self, start: u64, end: u64) -> (u64, u64) {
        (start.max(self.first.unwrap_or(u64::MAX)), end.min(self.last.map_or(0, |last| last.index + 1)))
    }

    /// None if the database is needed.
    fn read_cached(&self, start: u64, end: u64, limit: usize) -> Option<Vec<Entry>> {
        let (start, end) = self.clamp(start, end);
        if start < end { self.cache.read(start, end, limit) } else { Some(Vec::new()) }
    }
}

/// Reads the log. Each replication task has its own reader.
#[derive(Clone)]
pub(crate) struct LogReader {
    disk: Arc<Disk>,
    summary: Arc<Mutex<LogSummary>>,
}

/// Writes the log. openraft has the only instance.
pub(crate) struct LogStore {
    reader: LogReader,
    flusher: Flusher,
}

impl LogStore {
    pub(crate) fn open(disk: Arc<Disk>, flusher: Flusher) -> Result<Self, StoreError> {
        let known = read_summary(&disk).map_err(|e| StoreError::Damaged { path: disk.dir().database(), cause: e.to_string() })?;
        Ok(Self { reader: LogReader { disk, summary: Arc::new(Mutex::new(known)) }, flusher })
    }

    /// Keeps the vote, but not the knowledge that its candidate has won. A restored majority can elect another leader in the same
    /// term, and openraft could never follow that one. ring reads without leases, so it needs none from before its start.
    pub(crate) fn forget_leader(&self) {
        if let Some(vote) = &mut self.summary().vote {
            vote.committed = false;
        }
    }

    pub(crate) fn reader(&self) -> LogReader {
        self.reader.clone()
    }

    fn summary(&self) -> MutexGuard<'_, LogSummary> {
        self.reader.summary.lock()
    }

    /// Readers see the entries immediately.
    fn queue_entries(&self, entries: impl IntoIterator<Item = Entry>) {
        let disk = &self.reader.disk;
        let (mut batch, mut appended) = (WriteBatch::default(), Vec::new());
        for entry in entries {
            let key = entry.log_id.index.to_be_bytes();
            batch.put_cf(disk.log(), key, disk.cipher().seal(&key, &codec::frame_entry(&entry)));
            appended.push(entry);
        }
        disk.put_replay_end(&mut batch);
        let mut known = self.summary();
        let number = disk.queue().push(batch);
        known.first = known.first.or(appended.first().map(|e| e.log_id.index));
        known.last = appended.last().map(|e| e.log_id).or(known.last);
        for entry in appended {
            known.cache.push(entry, number);
        }
        known.cache.trim(disk.queue().written());
    }
}

fn read_summary(disk: &Disk) -> io::Result<LogSummary> {
    let get = |key| disk.db().get_cf(disk.meta(), key).map_err(io::Error::other);
    let vote = get(VOTE)?.map(|v| codec::decode("vote", &v[..]).and_then(|v| codec::vote_from(Some(v)))).transpose()?;
    let purged = get(PURGED)?.map(|v| codec::decode("purged position", &v[..])).transpose()?.map(codec::log_id_from);
    let (first, last) = check_entries(disk)?;
    let (last, expected) = (last.max(purged), purged.map_or(0, |purged| purged.index + 1));
    if let Some(first) = first.filter(|first| *first > expected) {
        return Err(io::Error::other(format!("the log starts with entry {first} instead of {expected}")));
    }
    Ok(LogSummary { vote, purged, first, last, cache: EntryCache::default() })
}

/// Returns the index of the first entry and the id of the last one.
///
/// It reads every entry. So damage is found when the store opens, and not when another member needs the entry.
fn check_entries(disk: &Disk) -> io::Result<(Option<u64>, Option<LogId>)> {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    let (mut first, mut last) = (None, None::<LogId>);
    for item in disk.db().iterator_cf_opt(disk.log(), options, IteratorMode::Start) {
        let id = read_entry(disk, item.map_err(io::Error::other)?)?.log_id;
        if let Some(before) = last.filter(|before| before.index + 1 != id.index) {
            return Err(io::Error::other(format!("log entry {} follows entry {}", id.index, before.index)));
        }
        first = first.or(Some(id.index));
        last = Some(id);
    }
    Ok((first, last))
}

fn read_entry(disk: &Disk, (key, frame): (Box<[u8]>, Box<[u8]>)) -> io::Result<Entry> {
    let index = key.first_chunk::<8>().filter(|k| k.len() == key.len()).map(|k| u64::from_be_bytes(*k));
    let index = index.ok_or_else(|| io::Error::other("the log has an invalid key"))?;
    let frame = disk.cipher().open(&key, &frame).map_err(|e| io::Error::other(format!("log entry {index}: {e}")))?;
    Ok(codec::unframe_entry(index, Bytes::from(frame))?)
}

/// The part of a log after an entry.
pub(crate) struct UnappliedLog {
    pub(crate) vote: Option<Vote>,
    pub(crate) entries: Vec<Entry>,
}

/// Reads the entries after `applied` from the log of a stopped store.
pub(crate) fn read_unapplied(disk: &Disk, applied: u64) -> io::Result<UnappliedLog> {
    let known = read_summary(disk)?;
    let start = known.first.map_or(u64::MAX, |first| first.max(applied + 1));
    let end = known.last.map_or(0, |last| last.index + 1);
    let entries = if start < end {
        let mode = IteratorMode::From(&start.to_be_bytes(), Direction::Forward);
        collect(disk, start, end, usize::MAX, disk.db().iterator_cf(disk.log(), mode))?
    } else {
        Vec::new()
    };
    Ok(UnappliedLog { vote: known.vote, entries })
}

/// Adds an empty log that continues after `upto`, and the vote, to a batch.
pub(crate) fn put_empty_log(disk: &Disk, batch: &mut WriteBatch, upto: &LogId, vote: &Vote) {
    batch.delete_range_cf(disk.log(), 0_u64.to_be_bytes(), u64::MAX.to_be_bytes());
    batch.put_cf(disk.meta(), PURGED, codec::log_id_to(upto).encode_to_vec());
    batch.put_cf(disk.meta(), VOTE, codec::vote_to(vote).encode_to_vec());
}

/// Adds the deletion of the whole log to a batch.
pub(crate) fn put_no_log(disk: &Disk, batch: &mut WriteBatch, keeps_vote: bool) {
    batch.delete_range_cf(disk.log(), 0_u64.to_be_bytes(), u64::MAX.to_be_bytes());
    batch.delete_cf(disk.meta(), PURGED);
    if !keeps_vote {
        batch.delete_cf(disk.meta(), VOTE);
    }
}

impl LogReader {
    pub(crate) fn is_purged(&self, index: u64) -> bool {
        self.summary.lock().purged.is_some_and(|purged| index <= purged.index)
    }

    /// Returns the entries of `start..end`: at least one, and at most about `limit` bytes.
    async fn read(&self, start: u64, end: u64, limit: usize) -> io::Result<Vec<Entry>> {
        if let Some(entries) = self.summary.lock().read_cached(start, end, limit) {
            return Ok(entries);
        }
        let reader = self.clone();
        tokio::task::spawn_blocking(move || reader.read_blocking(start, end, limit)).await.map_err(io::Error::other)?
    }

    fn read_blocking(&self, start: u64, end: u64, limit: usize) -> io::Result<Vec<Entry>> {
        let known = self.summary.lock();
        if let Some(entries) = known.read_cached(start, end, limit) {
            return Ok(entries);
        }
        let (start, end) = known.clamp(start, end);
        // At the indexes of the cache, the database can lack entries or still have replaced ones.
        let stored_end = known.cache.first_index().map_or(end, |first| first.min(end));
        // A read with a limit may end early, and the next one uses the cache.
        let cached = if limit == usize::MAX { known.cache.read(stored_end, end, limit) } else { None };
        // The snapshot is created under the lock, so that it matches the limits.
        let snapshot = self.disk.db().snapshot();
        drop(known);

        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(stored_end.to_be_bytes());
        let items =
            snapshot.iterator_cf_opt(self.disk.log(), options, IteratorMode::From(&start.to_be_bytes(), Direction::Forward));
        let mut entries = collect(&self.disk, start, stored_end, limit, items).map_err(|e| self.disk.damaged(e))?;
        entries.extend(cached.into_iter().flatten());
        Ok(entries)
    }
}

type Item = Result<(Box<[u8]>, Box<[u8]>), rocksdb::Error>;

fn collect(disk: &Disk, start: u64, end: u64, limit: usize, items: impl Iterator<Item = Item>) -> io::Result<Vec<Entry>> {
    let missing = |index: u64| io::Error::other(format!("log entry {index} is missing"));
    let (mut entries, mut bytes, mut next) = (Vec::new(), 0, start);
    for item in items {
        let entry = read_entry(disk, item.map_err(io::Error::other)?)?;
        bytes += entry_size(&entry);
        if next > start && bytes > limit {
            return Ok(entries);
        }
        if entry.log_id.index != next {
            return Err(missing(next));
        }
        entries.push(entry);
        next += 1;
    }
    if next < end { Err(missing(next)) } else { Ok(entries) }
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.read(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, MESSAGE_BYTES).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.summary.lock().vote)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let known = self.summary();
        Ok(LogState { last_purged_log_id: known.purged, last_log_id: known.last })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        self.reader.disk.replay_end()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let disk = &self.reader.disk;
        let mut batch = WriteBatch::default();
        batch.put_cf(disk.meta(), VOTE, codec::vote_to(vote).encode_to_vec());
        disk.queue().push(batch);
        fail_point!("vote-after-write");
        self.flusher.sync().await?;
        self.summary().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if self.reader.disk.queue().unwritten_bytes() > MAX_UNWRITTEN_BYTES {
            self.flusher.sync().await?;
        }
        self.queue_entries(entries);
        self.flusher.enqueue(SyncRequest::Append(callback)).await
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let disk = &self.reader.disk;
        let from = last.map_or(0, |l| l.index + 1);
        let mut batch = WriteBatch::default();
        batch.delete_range_cf(disk.log(), from.to_be_bytes(), u64::MAX.to_be_bytes());
        let mut known = self.summary();
        disk.queue().push(batch);
        known.cache.truncate_after(last.map(|l| l.index));
        known.first = known.first.filter(|first| *first < from);
        known.last = known.last.min(last).max(known.purged);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let disk = &self.reader.disk;
        let mut known = self.summary();
        let from = known.purged.map_or(0, |p| p.index + 1);
        let mut batch = WriteBatch::default();
        batch.put_cf(disk.meta(), PURGED, codec::log_id_to(&upto).encode_to_vec());
        batch.delete_range_cf(disk.log(), from.to_be_bytes(), (upto.index + 1).to_be_bytes());
        disk.queue().push(batch);
        fail_point!("purge-after-write");
        known.purged = known.purged.max(Some(upto));
        known.first = known.first.map(|first| first.max(upto.index + 1));
        if known.last <= Some(upto) {
            known.last = Some(upto);
            known.first = None;
            known.cache.clear();
        }
        Ok(())
    }
}
