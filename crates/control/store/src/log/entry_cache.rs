//! A cache of the latest log entries. Replication and the state machine read them from memory.

use std::collections::VecDeque;

use openraft::EntryPayload;

use crate::disk::batch_queue::BatchNumber;
use crate::raft::types::Entry;

/// Maximum number of entries, and their maximum size in bytes.
const MAX_ENTRIES: usize = 8192;
const MAX_BYTES: usize = 16 << 20;

/// Consecutive log entries, up to the last one. The database has all earlier ones.
#[derive(Debug, Default)]
pub(crate) struct EntryCache {
    entries: VecDeque<(Entry, BatchNumber)>,
    bytes: usize,
}

/// Approximate size of an entry in memory or in a message.
pub(crate) fn entry_size(entry: &Entry) -> usize {
    64 + match &entry.payload {
        EntryPayload::Normal(command) => command.0.len(),
        EntryPayload::Blank => 0,
        EntryPayload::Membership(_) => 1024,
    }
}

impl EntryCache {
    /// Adds the next entry. After a gap, the cache starts again.
    pub(crate) fn push(&mut self, entry: Entry, batch: BatchNumber) {
        if self.entries.back().is_some_and(|(last, _)| last.log_id.index + 1 != entry.log_id.index) {
            self.clear();
        }
        self.bytes += entry_size(&entry);
        self.entries.push_back((entry, batch));
    }

    /// Removes the oldest entries above the limits. Entries of batches after `written` stay, because readers have no other source.
    pub(crate) fn trim(&mut self, written: BatchNumber) {
        while self.entries.len() > MAX_ENTRIES || self.bytes > MAX_BYTES {
            let Some((first, _)) = self.entries.pop_front_if(|(_, batch)| *batch <= written) else { break };
            self.bytes -= entry_size(&first);
        }
    }

    /// Removes all entries after `index`, or all entries if there is none.
    pub(crate) fn truncate_after(&mut self, index: Option<u64>) {
        while self.entries.back().is_some_and(|(last, _)| index.is_none_or(|index| last.log_id.index > index)) {
            if let Some((last, _)) = self.entries.pop_back() {
                self.bytes -= entry_size(&last);
            }
        }
    }

    pub(crate) fn first_index(&self) -> Option<u64> {
        self.entries.front().map(|(entry, _)| entry.log_id.index)
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the entries of `start..end`: at least one, and at most about `limit` bytes. None if the first one is not in the
    /// cache.
    pub(crate) fn read(&self, start: u64, end: u64, limit: usize) -> Option<Vec<Entry>> {
        let first = self.first_index()?;
        let skip = usize::try_from(start.checked_sub(first)?).ok()?;
        if skip >= self.entries.len() {
            return None;
        }
        let mut bytes = 0;
        let fits = |entry: &&Entry| {
            let begin = bytes == 0;
            bytes += entry_size(entry);
            entry.log_id.index < end && (begin || bytes <= limit)
        };
        Some(self.entries.range(skip..).map(|(entry, _)| entry).take_while(fits).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::entry::RaftEntry;

    use super::*;
    use crate::raft::types::{EncodedEntry, log_id};

    fn entry(index: u64, size: usize) -> Entry {
        Entry::new(log_id(1, index), EntryPayload::Normal(EncodedEntry(Bytes::from(vec![0; size]))))
    }

    fn indexes(entries: Option<Vec<Entry>>) -> Option<Vec<u64>> {
        entries.map(|e| e.iter().map(|e| e.log_id.index).collect())
    }

    #[test]
    fn the_cache_holds_the_newest_entries() {
        let mut tail = EntryCache::default();
        for index in 5..10 {
            tail.push(entry(index, 100), 1);
        }
        assert_eq!(indexes(tail.read(6, 8, usize::MAX)), Some(vec![6, 7]));
        assert_eq!(indexes(tail.read(6, 100, usize::MAX)), Some(vec![6, 7, 8, 9]));
        assert_eq!(indexes(tail.read(6, 100, 1)), Some(vec![6]), "at least one");
        assert_eq!(indexes(tail.read(6, 100, 330)), Some(vec![6, 7]));
        assert_eq!(tail.read(4, 8, usize::MAX), None, "the cache starts later");
        assert_eq!(tail.read(10, 11, usize::MAX), None);
        tail.truncate_after(Some(6));
        assert_eq!(indexes(tail.read(5, 100, usize::MAX)), Some(vec![5, 6]));
        tail.push(entry(20, 1), 2);
        assert_eq!(tail.read(6, 7, usize::MAX), None, "the cache starts again after a gap");
        tail.truncate_after(None);
        assert_eq!((tail.entries.len(), tail.bytes), (0, 0));
    }

    #[test]
    fn the_cache_is_bounded() {
        let mut tail = EntryCache::default();
        for index in 0..100 {
            tail.push(entry(index, 1 << 20), index + 1);
        }
        tail.trim(10);
        assert_eq!(tail.first_index(), Some(10), "unwritten entries must stay");
        tail.trim(100);
        assert!(tail.bytes <= MAX_BYTES && tail.entries.len() < 17);
        assert_eq!(indexes(tail.read(99, 100, 1)), Some(vec![99]));
    }
}
