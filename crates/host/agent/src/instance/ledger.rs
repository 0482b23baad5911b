//! Persistent records of the instances on this node: a small, append-only file that survives a kill at any point.
//!
//! One task writes. It combines all waiting changes into one frame and one fsync.

mod error;
mod file;
mod frame;
mod reserve;

use std::collections::BTreeMap;
use std::iter::{from_fn, once};
use std::path::Path;

use ring_types::{InstanceId, NodeId};
use tokio::sync::{mpsc, oneshot};

pub use self::error::LedgerError;
use crate::instance::record::Record;
use crate::instance::step::Durability;
use file::LedgerFile;
use reserve::Reserve;

/// Number of changes that can wait for the writer.
const QUEUE: usize = 256;

/// A change of one record. None deletes it.
type Change = (InstanceId, Option<Record>);

struct WriteRequest {
    change: Change,
    durability: Durability,
    done: oneshot::Sender<Result<(), LedgerError>>,
}

/// Handle of the open ledger. Dropping the last handle closes the file.
#[derive(Clone, Debug)]
pub struct Ledger {
    jobs: mpsc::Sender<WriteRequest>,
}

impl Ledger {
    /// Opens the ledger of `node` in `dir`, or creates it, and returns its records. Needs a Tokio runtime.
    ///
    /// # Errors
    /// [`LedgerError`] when the ledger cannot be read or belongs to another node.
    pub fn open(dir: &Path, node: NodeId) -> Result<(Self, BTreeMap<InstanceId, Record>), LedgerError> {
        let file = LedgerFile::open(dir, node)?;
        let records = file.records().clone();
        let (jobs, queue) = mpsc::channel(QUEUE);
        tokio::spawn(write_all(file, Reserve::new(dir), queue));
        Ok((Self { jobs }, records))
    }

    /// Reads the records without a lock, also while an agent has the ledger open.
    ///
    /// # Errors
    /// [`LedgerError`] when the ledger cannot be read or belongs to another node.
    pub fn peek(dir: &Path, node: NodeId) -> Result<BTreeMap<InstanceId, Record>, LedgerError> {
        file::peek(dir, node)
    }

    /// Writes a record. Returns when the record is written with the requested durability.
    ///
    /// # Errors
    /// [`LedgerError`] when the write failed. The ledger then keeps its previous records.
    pub async fn write(&self, instance: InstanceId, record: Record, durability: Durability) -> Result<(), LedgerError> {
        self.change((instance, Some(record)), durability).await
    }

    /// Deletes a record.
    ///
    /// # Errors
    /// [`LedgerError`] when the record could not be deleted.
    pub async fn forget(&self, instance: InstanceId) -> Result<(), LedgerError> {
        // This needs no fsync: a record that returns after a power failure is only deleted again.
        self.change((instance, None), Durability::Lazy).await
    }

    async fn change(&self, change: Change, durability: Durability) -> Result<(), LedgerError> {
        let (done, answer) = oneshot::channel();
        self.jobs.send(WriteRequest { change, durability, done }).await.map_err(|_| LedgerError::Closed)?;
        answer.await.map_err(|_| LedgerError::Closed)?
    }
}

/// The writer: takes all waiting changes, writes them together and sends the results.
async fn write_all(mut file: LedgerFile, mut reserve: Reserve, mut queue: mpsc::Receiver<WriteRequest>) {
    while let Some(first) = queue.recv().await {
        // Instances of one assignment write at the same moment. They should all share this fsync.
        tokio::task::yield_now().await;
        let batch: Vec<_> = once(first).chain(from_fn(|| queue.try_recv().ok())).take(QUEUE).collect();
        let sync = batch.iter().any(|job| job.durability == Durability::Fsync);
        let (changes, waiting): (Vec<_>, Vec<_>) = batch.into_iter().map(|job| (job.change, job.done)).unzip();
        let append =
            tokio::task::spawn_blocking(move || (reserve.protect(|| file.append(changes.clone(), sync)), (file, reserve)));
        let Ok((result, returned)) = append.await else { return };
        (file, reserve) = returned;
        for done in waiting {
            // The caller may have stopped waiting. The record is written in any case.
            let _ = done.send(result.clone());
        }
    }
}

#[cfg(test)]
mod tests;
