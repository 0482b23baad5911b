//! The output of instances on its way from an agent to a collector.

use std::sync::Arc;

use crate::{DeploymentId, InstanceId, Name, Timestamp};

/// Upper bound of the memory and of the encoded size of a record, in addition to its bytes.
const RECORD_OVERHEAD: usize = 96;
/// The same for the attributes of a batch.
const BATCH_OVERHEAD: usize = 2048;

/// The instance that has written some output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputSource {
    pub namespace: Name,
    /// Name of the deployment.
    pub name: Name,
    pub deployment: DeploymentId,
    /// The scheduled job, if the deployment is one of its runs.
    pub schedule: Option<Name>,
    pub instance: InstanceId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputKind {
    Stdout,
    Stderr,
    /// A message of the agent about missing output.
    Gap,
}

/// One line without its line end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRecord {
    pub at: Timestamp,
    pub kind: OutputKind,
    /// Not necessarily UTF-8.
    pub bytes: Vec<u8>,
    /// The line continues in the next record of the same kind.
    pub partial: bool,
}

impl OutputRecord {
    /// The bytes that the record counts for in all limits.
    pub fn size(&self) -> usize {
        self.bytes.len() + RECORD_OVERHEAD
    }
}

/// Consecutive records of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputBatch {
    pub source: Arc<OutputSource>,
    pub records: Vec<OutputRecord>,
}

impl OutputBatch {
    /// The bytes that the batch counts for in all limits.
    pub fn size(&self) -> usize {
        self.records.iter().map(OutputRecord::size).sum::<usize>() + BATCH_OVERHEAD
    }
}
