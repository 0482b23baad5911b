//! The first failure of a store, for all tasks that wait for it.

use std::sync::{Arc, RwLock};

use tokio::sync::watch;

use crate::StoreError;
use crate::lock::Mutex;

/// Parts of the errors with which RocksDB rejects a write-ahead log that has already failed. They do not name the cause.
const CONSEQUENCES: [&str; 2] = ["Seen error", "previous error"];

/// Stores the first failure.
#[derive(Clone, Debug)]
pub(crate) struct Failure(Arc<watch::Sender<Option<StoreError>>>);

impl Failure {
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::channel(None).0))
    }

    /// Reports a failure. Later ones are consequences and are ignored.
    pub(crate) fn report(&self, error: StoreError) {
        self.0.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                tracing::error!(%error, "the store has failed");
                *first = Some(error);
            }
            is_first
        });
    }

    /// The failure, if there was one.
    pub(crate) fn get(&self) -> Option<StoreError> {
        self.0.borrow().clone()
    }

    /// Waits for a failure.
    pub(crate) async fn wait(&self) -> StoreError {
        let mut receiver = self.0.subscribe();
        match receiver.wait_for(Option::is_some).await {
            Ok(error) => error.clone().unwrap_or(StoreError::Shutdown),
            Err(_) => StoreError::Shutdown,
        }
    }
}

/// Writes and syncs run in parallel, and a failure of one also fails the other. This type lets the cause be reported first.
#[derive(Default)]
pub(super) struct ReportOrder {
    writing: RwLock<()>,
    syncing: Mutex<()>,
}

impl ReportOrder {
    pub(super) fn write<E, R>(&self, write: impl FnOnce() -> Result<(), E>, report: impl FnOnce(E) -> R) -> Result<(), R> {
        let _writing = self.writing.read();
        write().map_err(|error| {
            // The text does not decide here, because RocksDB also gives a write a copy of the error of a sync.
            drop(self.syncing.lock());
            report(error)
        })
    }

    pub(super) fn sync<E: AsRef<str>, R>(
        &self,
        sync: impl FnOnce() -> Result<(), E>,
        report: impl FnOnce(E) -> R,
    ) -> Result<(), R> {
        let syncing = self.syncing.lock();
        let Err(error) = sync() else { return Ok(()) };
        if CONSEQUENCES.iter().any(|text| error.as_ref().contains(text)) {
            // The failed write waits for this lock.
            drop(syncing);
            drop(self.writing.write());
        }
        Err(report(error))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    /// The order of the reports when both operations fail at the same time.
    fn reports(write: &'static str, sync: &'static str) -> Vec<&'static str> {
        let (order, running, reports) = (ReportOrder::default(), Barrier::new(2), Mutex::new(Vec::new()));
        let fail = |error| {
            running.wait();
            Err(error)
        };
        std::thread::scope(|scope| {
            scope.spawn(|| order.write(|| fail(write), |_| reports.lock().push("write")));
            scope.spawn(|| order.sync(|| fail(sync), |_| reports.lock().push("sync")));
        });
        reports.lock().clone()
    }

    #[test]
    fn the_cause_is_reported_before_its_consequence() {
        let failed_sync = "While fdatasync: Input/output error";
        for _ in 0..100 {
            assert_eq!(reports("Seen error. Skip writing buffer.", failed_sync), ["sync", "write"]);
            assert_eq!(reports(failed_sync, failed_sync), ["sync", "write"]);
            assert_eq!(reports("No space left on device", "Writer has previous error."), ["write", "sync"]);
            assert_eq!(reports("No space left on device", "Seen error. Skip writing buffer."), ["write", "sync"]);
        }
    }
}
