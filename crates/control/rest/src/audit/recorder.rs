//! Batches audit records of requests that commit no command.
//!
//! Equal records within one second become one record with a count. At most one log entry with a limited number of records is
//! committed each second. Further records are only counted. So rejected requests cannot fill the log.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Mutex;
use std::time::Duration;

use ring_state::{AuditContext, AuditRecord, AuditRefusal, Command, Explanation, State};
use ring_store::{Changes, Store, Watch};
use ring_types::{RequestId, Revision};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use ring_ca::ids;

/// Time to collect records before a commit.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// Highest number of different records in one log entry.
const MAX_RECORDS: usize = 100;

/// Collects audit records and commits them in batches.
#[derive(Default)]
pub struct AuditRecorder {
    pending: Mutex<PendingRecords>,
    notify: Notify,
}

#[derive(Default)]
struct PendingRecords {
    lines: BTreeMap<String, AuditRecord>,
    /// Number of records above the limit.
    dropped: u32,
}

/// The records of one log entry. Retries use the same request id, so the records are stored once.
struct Batch {
    request: RequestId,
    records: Vec<AuditRecord>,
}

impl AuditRecorder {
    /// Adds a record. An equal pending record only gets a higher count.
    pub(crate) fn add(&self, record: AuditRecord) {
        let mut pending = ring_support::lock(&self.pending);
        let key = format!("{:?}{:?}{:?}{:?}", record.note, record.namespace, record.objects, record.refused);
        let full = pending.lines.len() >= MAX_RECORDS;
        match pending.lines.entry(key) {
            Entry::Occupied(mut there) => there.get_mut().count += 1,
            Entry::Vacant(free) if !full => {
                free.insert(record);
            }
            Entry::Vacant(_) => pending.dropped = pending.dropped.saturating_add(1),
        }
        drop(pending);
        self.notify.notify_one();
    }

    /// Commits records until `requests_done` is cancelled, then commits the rest. Also writes committed records of this control
    /// node to its log.
    pub async fn run_until_stopped(&self, store: &Store, served_by: &str, requests_done: CancellationToken) {
        let mut log_writer = AuditLogWriter::new(store, served_by);
        let write_log = async {
            log_writer.follow().await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = self.commit_batches(store, served_by, requests_done) => {}
            () = write_log => {}
        }
        log_writer.write_new_records(&store.local_state());
    }

    async fn commit_batches(&self, store: &Store, served_by: &str, requests_done: CancellationToken) {
        let mut left = None;
        loop {
            let gathered = async {
                if left.is_none() {
                    self.notify.notified().await;
                }
                tokio::time::sleep(COMMIT_INTERVAL).await;
            };
            tokio::select! {
                () = requests_done.cancelled() => break,
                () = gathered => {}
            }
            left = self.commit(store, served_by, left).await;
        }
        let last = match left {
            None => None,
            Some(batch) => self.commit(store, served_by, Some(batch)).await,
        };
        let lost = match last {
            None => self.commit(store, served_by, None).await,
            Some(batch) => Some(batch),
        };
        if let Some(batch) = lost {
            tracing::warn!("lost {} at shutdown", ring_types::counted(batch.records.len(), "uncommitted audit record"));
        }
    }

    /// Commits `batch`, or the pending records. Returns the batch if the commit failed.
    async fn commit(&self, store: &Store, served_by: &str, batch: Option<Batch>) -> Option<Batch> {
        let batch = batch.or_else(|| self.take_batch(served_by))?;
        match store.propose(batch.request, Command::RecordAudit { records: batch.records.clone() }).await {
            Ok(_) => None,
            Err(error) => {
                tracing::warn!("failed to commit audit records: {error}");
                Some(batch)
            }
        }
    }

    fn take_batch(&self, served_by: &str) -> Option<Batch> {
        let taken = std::mem::take(&mut *ring_support::lock(&self.pending));
        let mut records: Vec<_> = taken.lines.into_values().collect();
        records.extend((taken.dropped > 0).then(|| excess_record(served_by, taken.dropped)));
        (!records.is_empty()).then(|| Batch { request: ids::random_request_id(), records })
    }
}

/// The record that stands for all records above the limit.
fn excess_record(served_by: &str, count: u32) -> AuditRecord {
    let note = AuditContext::for_system("audit.surplus", "", served_by);
    let message = "too many rejected requests to record each of them";
    let refused = Some(AuditRefusal { code: "audit.surplus".to_owned(), explanation: Explanation::Text(message.to_owned()) });
    AuditRecord { note, namespace: None, objects: Vec::new(), more: 0, refused, count }
}

/// Writes committed audit records to the log of the control node that served the requests.
struct AuditLogWriter {
    changes: Changes,
    seen: Revision,
    served_by: String,
}

impl AuditLogWriter {
    fn new(store: &Store, served_by: &str) -> Self {
        let Watch { state, changes } = store.watch();
        Self { changes, seen: state.revision(), served_by: served_by.to_owned() }
    }

    async fn follow(&mut self) {
        while let Some(update) = self.changes.next().await {
            self.write_new_records(update.state());
        }
    }

    fn write_new_records(&mut self, state: &State) {
        for entry in state.audit_after(self.seen).filter(|entry| entry.record.note.served_by == self.served_by) {
            log_record(&entry.record);
        }
        self.seen = state.revision();
    }
}

fn log_record(record: &AuditRecord) {
    let note = &record.note;
    let objects: Vec<_> = record.objects.iter().map(|o| format!("{} {} {}", o.kind, o.name, o.id)).collect();
    tracing::info!(
        target: "ring::audit",
        action = note.action,
        user = note.user,
        token = note.token_name,
        address = note.address,
        namespace = record.namespace.as_ref().map_or("", |name| name.as_str()),
        objects = objects.join(", "),
        count = record.count,
        refused = record.refused.as_ref().map_or("", |refused| refused.code.as_str()),
        "audit"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(user: &str) -> AuditRecord {
        let mut record = excess_record("c1", 1);
        user.clone_into(&mut record.note.user);
        record
    }

    #[test]
    fn duplicate_records_are_merged_and_overflow_is_counted() {
        let recorder = AuditRecorder::default();
        for _ in 0..5 {
            recorder.add(refused("eve"));
        }
        for i in 0..MAX_RECORDS + 9 {
            recorder.add(refused(&i.to_string()));
        }
        let pending = recorder.pending.lock().unwrap();
        assert_eq!((pending.lines.len(), pending.dropped), (MAX_RECORDS, 10));
        assert_eq!(pending.lines.values().find(|line| line.note.user == "eve").map(|line| line.count), Some(5));
    }

    #[test]
    fn pending_records_are_drained_once_with_their_own_request_id() {
        let recorder = AuditRecorder::default();
        for _ in 0..3 {
            recorder.add(refused("eve"));
        }
        let batch = recorder.take_batch("c1").unwrap();
        let counts: Vec<_> = batch.records.iter().map(|line| (line.note.user.as_str(), line.count)).collect();
        assert_eq!(counts, [("eve", 3)]);
        assert!(batch.request != RequestId::NONE && recorder.take_batch("c1").is_none());
    }
}
