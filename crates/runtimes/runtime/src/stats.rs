//! Resource usage of an instance.

use ring_types::{InstanceId, Memory, Timestamp};

/// One measurement of an instance. Counters grow from its start, so a rate needs two measurements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InstanceStats {
    /// Time of the measurement.
    pub at: Timestamp,
    /// Processor time since the start in microseconds.
    pub cpu_time_us: u64,
    /// Current memory usage without reclaimable memory (page cache).
    pub memory: Memory,
    /// Memory limit. None without one.
    pub memory_limit: Option<Memory>,
    /// Bytes received since the start. None when the instance has no network of its own.
    pub network_received: Option<u64>,
    /// Bytes sent since the start.
    pub network_sent: Option<u64>,
    /// Bytes read from block devices since the start, if known.
    pub block_read: Option<u64>,
    /// Bytes written to block devices since the start, if known.
    pub block_written: Option<u64>,
    /// Number of processes and threads, if known.
    pub processes: Option<u64>,
    /// Processes that the kernel has killed for memory since the start, as far as known.
    pub memory_kills: u32,
}

/// The values of [`InstanceStats`] that the history needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    pub cpu_time_us: u64,
    pub memory: Memory,
    pub memory_kills: u32,
}

impl From<InstanceStats> for Load {
    fn from(InstanceStats { cpu_time_us, memory, memory_kills, .. }: InstanceStats) -> Self {
        Self { cpu_time_us, memory, memory_kills }
    }
}

/// A running instance on a host that lacks memory.
pub struct MemoryUser {
    pub instance: InstanceId,
    /// The memory that the kernel cannot reclaim without swap.
    pub bytes: u64,
    /// Sends SIGKILL to all processes. False if the instance has ended or belongs to another user.
    pub kill: Box<dyn FnOnce() -> bool>,
}

impl std::fmt::Debug for MemoryUser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryUser").field("instance", &self.instance).field("bytes", &self.bytes).finish_non_exhaustive()
    }
}
