//! Counts reports that agents sent about instances of other nodes.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ring_types::NodeId;

/// Shortest time between two log messages about the same node.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// The reports about foreign instances since the start of this control node.
#[derive(Debug, Default)]
pub struct ForeignReports {
    total: AtomicU64,
    logged: Mutex<HashMap<NodeId, LoggedReports>>,
}

/// Reports about foreign instances since the last log message about a node.
#[derive(Debug)]
struct LoggedReports {
    logged_at: Instant,
    unlogged: u64,
}

impl ForeignReports {
    /// Number of reports that agents sent about instances of other nodes.
    pub fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Counts reports of a node. Returns the number to log, at most once a minute for each node.
    pub(super) fn count(&self, node: NodeId, reports: u64, now: Instant) -> Option<u64> {
        self.total.fetch_add(reports, Ordering::Relaxed);
        let mut logged = ring_support::lock(&self.logged);
        // A node without new reports is removed after its reports are logged.
        logged.retain(|_, last| last.unlogged > 0 || now - last.logged_at < LOG_INTERVAL);
        match logged.entry(node) {
            Entry::Vacant(first) => {
                first.insert(LoggedReports { logged_at: now, unlogged: 0 });
                Some(reports)
            }
            Entry::Occupied(mut last) => {
                let last = last.get_mut();
                last.unlogged += reports;
                if now - last.logged_at < LOG_INTERVAL {
                    return None;
                }
                last.logged_at = now;
                Some(std::mem::take(&mut last.unlogged))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_reports_are_logged_once_a_minute_and_all_are_counted() {
        let (metrics, begun) = (ForeignReports::default(), Instant::now());
        let node = |n| NodeId(uuid::Uuid::from_u128(n));
        assert_eq!(metrics.count(node(1), 3, begun), Some(3));
        assert_eq!((metrics.count(node(1), 4, begun), metrics.count(node(1), 5, begun)), (None, None));
        assert_eq!(metrics.count(node(2), 1, begun), Some(1), "each node must have its own interval");
        assert_eq!(metrics.count(node(1), 1, begun + LOG_INTERVAL), Some(10));
        assert_eq!(metrics.total(), 14);
        assert_eq!(metrics.logged.lock().unwrap().len(), 1, "nodes without new reports must be removed");
    }
}
