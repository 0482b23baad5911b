//! Past usage and requests, which the nodes keep.

use ring_types::{InstanceId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Reply to `GET /usage` and `GET /nodes/usage`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsageHistory {
    /// The length of each point.
    pub step_seconds: u64,
    /// One series for each deployment name or node.
    pub series: Vec<UsageSeries>,
    /// The nodes whose values are missing.
    pub missing: Vec<MissingNode>,
}

/// A node that has not answered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MissingNode {
    /// Name of the node.
    pub node: String,
    /// The cause.
    pub reason: String,
}

/// The usage of all versions and runs of a name, or of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsageSeries {
    /// Null for a node.
    pub namespace: Option<String>,
    /// Name of the deployment or node.
    pub name: String,
    /// The values of the whole period.
    pub total: UsagePoint,
    /// Unrequested exits in the period.
    pub crashes: u32,
    /// The steps with a measurement, the oldest first. Empty without `points=true`.
    pub points: Vec<UsagePoint>,
}

/// The values of one period. Null means that nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct UsagePoint {
    /// Start of the period.
    pub at: Timestamp,
    /// Mean of all instances together, in thousandths of a processor.
    pub cpu_millis: Option<u64>,
    /// The highest sample. For several nodes, the sum of their peaks.
    pub cpu_peak_millis: Option<u64>,
    /// The highest sample of the largest instance, without reclaimable file caches.
    pub memory_peak_bytes: Option<u64>,
    /// The limit of that instance, or the memory of the host.
    pub memory_limit_bytes: Option<u64>,
    /// The lowest free space of any disk of a host.
    pub disk_free_bytes: Option<u64>,
    /// Requests of all routes.
    pub requests: u64,
    /// Requests with a status from 500 or whose client gave up after a long wait, and TCP connections that no instance accepted.
    pub errors: u64,
    /// Median time until the response header, estimated from a histogram.
    pub p50_micros: Option<u64>,
    /// The same for the 99th percentile. At most 10 seconds.
    pub p99_micros: Option<u64>,
}

/// Reply to `GET /namespaces/{name}/requests`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FoundRequests {
    /// The newest matches, the oldest first.
    pub requests: Vec<LoggedRequest>,
    /// The number of all matches.
    pub matches: u64,
    /// Present if a node has already deleted requests of the period before this time.
    pub kept_since: Option<Timestamp>,
    /// The ingress nodes whose requests are missing.
    pub missing: Vec<MissingNode>,
}

/// One line of an access log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[non_exhaustive]
pub struct LoggedRequest {
    /// End of the request.
    pub time: Timestamp,
    /// Name of the ingress node.
    pub node: String,
    /// Address of the client.
    pub client: Option<String>,
    /// Namespace of the route.
    pub namespace: String,
    /// Name of the deployment of the route.
    pub deployment: String,
    /// The last instance that received the request.
    pub instance: Option<InstanceId>,
    /// The number of instances that received it, if there were several.
    pub attempts: Option<u32>,
    /// Null for TCP.
    pub method: Option<String>,
    /// Null for TCP.
    pub host: Option<String>,
    /// Without the query. Null for TCP.
    pub path: Option<String>,
    /// Null for TCP. 499 means that the client left first.
    pub status: Option<u16>,
    /// Time until the end of the response.
    pub duration_ms: f64,
    /// Bytes of the response.
    pub bytes_out: u64,
    /// Why the ingress has answered itself.
    pub error: Option<String>,
}
