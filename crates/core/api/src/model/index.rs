//! The indexes of parallel jobs.

use ring_types::{IndexStatus, InstanceId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ExitStatus;

/// The number of indexes with each status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IndexCounts {
    /// Indexes that have not started.
    #[schema(maximum = 10000)]
    pub pending: u32,
    /// Indexes that start, run or wait for their next attempt.
    #[schema(maximum = 10000)]
    pub active: u32,
    /// Indexes that returned 0.
    #[schema(maximum = 10000)]
    pub completed: u32,
    /// Indexes whose last allowed attempt failed.
    #[schema(maximum = 10000)]
    pub failed: u32,
}

impl IndexCounts {
    /// Number of completed and failed indexes.
    pub const fn ended(self) -> u32 {
        self.completed.saturating_add(self.failed)
    }

    /// Number of all indexes.
    pub const fn total(self) -> u32 {
        self.ended().saturating_add(self.active).saturating_add(self.pending)
    }
}

/// One index of a parallel job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobIndex {
    /// The index, from 0.
    #[schema(maximum = 9999)]
    pub index: u32,
    /// `pending`, `active`, `completed` or `failed`.
    pub status: IndexStatus,
    /// Number of attempts in this job.
    pub attempts: u32,
    /// The attempt that completed, or else the latest one. Null if the index is pending or completed before a rerun.
    pub instance_id: Option<InstanceId>,
    /// Name of the node of this instance.
    pub node: Option<String>,
    /// Exit status of this instance.
    pub exit_status: Option<ExitStatus>,
}
