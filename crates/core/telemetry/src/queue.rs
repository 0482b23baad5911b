//! The encoded spans, metrics or log records that wait for the collector.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use prost::Message;
use tokio::sync::Notify;

use crate::signal::Signal;

/// Bytes of all items in a request. By default, a gRPC server accepts 4 MiB.
const MAX_BATCH: usize = 1 << 20;
/// Bytes of waiting spans or log records.
const MAX_QUEUE: usize = 4 << 20;
/// Bytes of one collection of all metrics.
const MAX_METRICS: usize = 32 << 20;

#[derive(Default)]
struct Content {
    items: VecDeque<Vec<u8>>,
    bytes: usize,
    dropped: u64,
}

/// A queue that drops new items when it is full.
pub(crate) struct Queue {
    content: Mutex<Content>,
    capacity: usize,
    filled: Notify,
}

impl Queue {
    pub(crate) fn new(signal: Signal) -> Self {
        let capacity = if signal == Signal::Metrics { MAX_METRICS } else { MAX_QUEUE };
        Self { content: Mutex::default(), capacity, filled: Notify::new() }
    }

    pub(crate) fn push(&self, item: &impl Message) {
        let item = item.encode_to_vec();
        let mut content = self.lock();
        if item.len() > MAX_BATCH || content.bytes + item.len() > self.capacity {
            content.dropped += 1;
            return;
        }
        content.bytes += item.len();
        content.items.push_back(item);
        drop(content);
        self.filled.notify_one();
    }

    /// Copies the oldest items. They stay in the queue until [`Self::remove`].
    pub(crate) fn batch(&self) -> Vec<Vec<u8>> {
        let mut bytes = 0;
        let fits = |item: &&Vec<u8>| {
            bytes += item.len();
            bytes <= MAX_BATCH
        };
        self.lock().items.iter().take_while(fits).cloned().collect()
    }

    /// Removes the items of a batch.
    pub(crate) fn remove(&self, count: usize) {
        let mut content = self.lock();
        let freed: usize = content.items.drain(..count).map(|item| item.len()).sum();
        content.bytes -= freed;
    }

    /// The number of dropped items since the last call.
    pub(crate) fn take_dropped(&self) -> u64 {
        std::mem::take(&mut self.lock().dropped)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().items.is_empty()
    }

    pub(crate) fn has_full_batch(&self) -> bool {
        self.lock().bytes >= MAX_BATCH
    }

    pub(crate) async fn wait_filled(&self) {
        while self.is_empty() {
            self.filled.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        ring_support::lock(&self.content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_and_batches_are_bounded() {
        let queue = Queue::new(Signal::Logs);
        queue.push(&"x".repeat(MAX_BATCH));
        assert!(queue.is_empty(), "the item does not fit into a batch");
        let item = "x".repeat(100_000);
        for _ in 0..50 {
            queue.push(&item);
        }
        assert_eq!(queue.take_dropped(), 10);
        for count in [10, 10, 10, 10, 1, 0] {
            assert_eq!(queue.batch().len(), count);
            queue.remove(count);
        }
        queue.push(&item);
        assert!(!queue.is_empty());
    }
}
