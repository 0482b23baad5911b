//! Resource usage.

use ring_types::{DeploymentId, InstanceId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The current resource usage of a deployment. The nodes measure it for each request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeploymentMetrics {
    /// Id of the deployment.
    pub deployment_id: DeploymentId,
    /// CPU usage of all measured instances, in thousandths of a processor.
    pub cpu_millis: u64,
    /// Memory usage of all measured instances.
    pub memory_bytes: u64,
    /// All running instances, sorted by slot. Instances without a measurement are included.
    pub instances: Vec<InstanceMetrics>,
}

/// The resource usage of one instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstanceMetrics {
    /// Id of the instance.
    pub instance: InstanceId,
    /// Name of the node.
    pub node: String,
    /// Slot of the instance.
    pub slot: u32,
    /// Measured values. Null if the measurement failed.
    pub usage: Option<Usage>,
    /// Why the measurement failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Resource usage at one time. Counters start at 0 with each instance. A value is null if the runtime does not report it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// Time of the measurement, by the clock of the node.
    pub at: Timestamp,
    /// CPU usage over the last seconds, in thousandths of a processor.
    pub cpu_millis: u64,
    /// CPU time since the start, in microseconds.
    pub cpu_time_us: u64,
    /// Memory usage without reclaimable caches.
    pub memory_bytes: u64,
    /// Memory limit.
    pub memory_limit_bytes: Option<u64>,
    /// Bytes received from the network.
    pub network_received_bytes: Option<u64>,
    /// Bytes sent to the network.
    pub network_sent_bytes: Option<u64>,
    /// Bytes read from block devices.
    pub block_read_bytes: Option<u64>,
    /// Bytes written to block devices.
    pub block_written_bytes: Option<u64>,
    /// Number of processes and threads.
    pub processes: Option<u64>,
}

/// The usage of a host in the last hour. The agent keeps it in memory, so its restart clears the samples.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeUsage {
    /// Number of processors of the host.
    pub cpus: u32,
    /// Memory of the host.
    pub memory_total_bytes: u64,
    /// One sample every 10 seconds, the oldest first.
    pub samples: Vec<NodeUsageSample>,
    /// Why the node did not answer, with the next step. The other fields are then empty or 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// The usage of a host at one time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct NodeUsageSample {
    /// Unix time in seconds, by the clock of the node.
    pub time: i64,
    /// CPU usage since the previous sample. 100 is all processors.
    pub cpu_percent: f64,
    /// Memory usage without reclaimable caches.
    pub memory_bytes: u64,
}
