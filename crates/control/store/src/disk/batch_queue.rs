//! Writes of the Raft log that wait for a thread that may block.
//!
//! Any write to RocksDB can wait for the disk, because a full memtable needs a new log file. On an async thread, this would stop the
//! heartbeats.

use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use fail::fail_point;
use rocksdb::WriteBatch;

use crate::lock::Mutex;

/// The position of a batch in the queue. The first one has the number 1.
pub(crate) type BatchNumber = u64;

#[derive(Default)]
pub(crate) struct BatchQueue {
    waiting: Mutex<Waiting>,
    /// The writing thread holds this lock, which keeps the order of the batches.
    first_error: Mutex<Option<String>>,
    written: AtomicU64,
    unwritten_bytes: AtomicUsize,
}

#[derive(Default)]
struct Waiting {
    batches: Vec<WriteBatch>,
    last: BatchNumber,
}

impl BatchQueue {
    /// Never waits for the disk. The batch is written before the next write or flush of the database.
    pub(crate) fn push(&self, batch: WriteBatch) -> BatchNumber {
        self.unwritten_bytes.fetch_add(batch.size_in_bytes(), Ordering::Relaxed);
        let mut waiting = self.waiting.lock();
        waiting.batches.push(batch);
        waiting.last += 1;
        waiting.last
    }

    /// The last batch that readers of the database see.
    pub(crate) fn written(&self) -> BatchNumber {
        self.written.load(Ordering::Acquire)
    }

    pub(crate) fn unwritten_bytes(&self) -> usize {
        self.unwritten_bytes.load(Ordering::Relaxed)
    }

    /// Returns when all earlier batches are written. After one error every call fails, because a later sync would otherwise
    /// acknowledge the lost entries.
    pub(super) fn drain(&self, mut write: impl FnMut(WriteBatch) -> io::Result<()>) -> io::Result<()> {
        let mut first_error = self.first_error.lock();
        if let Some(error) = &*first_error {
            return Err(io::Error::other(error.clone()));
        }
        let batches = std::mem::take(&mut self.waiting.lock().batches);
        for batch in batches {
            let bytes = batch.size_in_bytes();
            fail_point!("log-before-write");
            write(batch).inspect_err(|error| *first_error = Some(error.to_string()))?;
            fail_point!("log-after-write");
            self.unwritten_bytes.fetch_sub(bytes, Ordering::Relaxed);
            self.written.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_can_be_added_during_a_write() {
        let queue = BatchQueue::default();
        assert_eq!(queue.push(WriteBatch::default()), 1);
        let write = |_| {
            assert_eq!((queue.push(WriteBatch::default()), queue.written()), (2, 0));
            Ok(())
        };
        queue.drain(write).unwrap();
        assert_eq!(queue.written(), 1);
        queue.drain(|_| Ok(())).unwrap();
        assert_eq!((queue.written(), queue.unwritten_bytes()), (2, 0));
    }

    #[test]
    fn nothing_succeeds_after_a_failed_write() {
        let queue = BatchQueue::default();
        queue.push(WriteBatch::default());
        queue.drain(|_| Err(io::Error::other("disk full"))).unwrap_err();
        assert_eq!(queue.drain(|_| Ok(())).unwrap_err().to_string(), "disk full");
        assert_eq!(queue.written(), 0);
    }
}
