//! Tests of the log while its writes are still in the queue.

use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use ring_types::{ClusterId, MemberId};
use tempfile::TempDir;

use super::*;
use crate::disk::failure::Failure;
use crate::disk::identity::DataDir;
use crate::raft::types::{EncodedEntry, log_id};

/// The cache holds three entries of this size.
const ENTRY_BYTES: usize = 4 << 20;

fn open(root: &TempDir) -> (Arc<Disk>, LogStore) {
    let dir = DataDir::lock(root.path(), &crate::Cipher::of_tests()).unwrap();
    dir.claim(ClusterId(uuid::Uuid::from_u128(1)), MemberId(0)).unwrap();
    let disk = Disk::open(dir, Failure::new()).unwrap();
    let log = LogStore::open(Arc::clone(&disk), Flusher::start(Arc::clone(&disk)).unwrap()).unwrap();
    (disk, log)
}

fn entries(term: u64, indexes: std::ops::Range<u64>) -> impl Iterator<Item = Entry> {
    let payload = Bytes::from(vec![0; ENTRY_BYTES]);
    indexes.map(move |index| Entry::new(log_id(term, index), EntryPayload::Normal(EncodedEntry(payload.clone()))))
}

async fn ids(log: &mut LogStore) -> Vec<LogId> {
    log.reader.try_get_log_entries(..).await.unwrap().iter().map(|entry| entry.log_id).collect()
}

#[tokio::test]
async fn readers_see_queued_changes_instead_of_the_stored_entries() {
    let root = tempfile::tempdir().unwrap();
    let (disk, mut log) = open(&root);
    log.queue_entries(entries(1, 0..5));
    disk.flush().unwrap();
    log.truncate_after(Some(log_id(1, 2))).await.unwrap();
    log.queue_entries(entries(2, 3..8));
    log.purge(log_id(1, 0)).await.unwrap();
    assert_eq!(check_entries(&disk).unwrap(), (Some(0), Some(log_id(1, 4))), "the database must still have the old entries");

    let expected: Vec<_> = entries(1, 1..3).chain(entries(2, 3..8)).map(|entry| entry.log_id).collect();
    assert_eq!(ids(&mut log).await, expected);
    for id in &expected {
        let message = log.reader.limited_get_log_entries(id.index, 8).await.unwrap();
        assert_eq!(message.iter().map(|entry| entry.log_id).collect::<Vec<_>>(), [*id]);
    }
    drop((disk, log));
    assert_eq!(ids(&mut open(&root).1).await, expected, "a stop must write the queue");
}

#[test]
fn rows_are_never_written_before_their_entries() {
    let root = tempfile::tempdir().unwrap();
    let (disk, log) = open(&root);
    log.queue_entries(entries(1, 0..1));
    assert_eq!(check_entries(&disk).unwrap(), (None, None));
    disk.write(WriteBatch::default()).unwrap();
    assert_eq!(check_entries(&disk).unwrap(), (Some(0), Some(log_id(1, 0))));
}
