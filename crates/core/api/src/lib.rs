//! The REST API of ring: its objects, the manifest and the client.
//!
//! The command line and the server share these types and the manifest parser. The crate depends neither on the replicated state
//! nor on the server.
#![warn(missing_docs, reason = "other programs use this crate")]

#[cfg(feature = "client")]
pub mod client;
pub mod errors;
pub mod exec;
pub mod format;
mod loopback;
pub mod manifest;
pub mod model;
pub mod problem;
pub mod query;
pub mod resource;
#[cfg(feature = "tls")]
pub mod tls;

pub use loopback::is_loopback;

/// Request header that identifies repeated POST, PUT and DELETE requests. The value is a UUID, one for each intended change.
pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// Request header with the losses that a change may cause, separated by commas: `KIND:OBJECT`, or `KIND` for all objects.
pub const ACCEPT_HEADER: &str = "ring-accept";

/// Request header of the dashboard, with the value `1`. The cookie of a dashboard session counts only with this header.
pub const DASHBOARD_HEADER: &str = "x-ring-dashboard";

/// Reply header with the instances whose output is missing, as JSON ([`model::LogGaps`]).
pub const LOGS_INCOMPLETE: &str = "ring-logs-incomplete";

/// Header of each reply, and of each request of ring's own client, with the data format of the sender. See [`format`](mod@format).
pub const FORMAT_HEADER: &str = "ring-format";

/// Reply header with the revision that a read reflects.
pub const REVISION: &str = "ring-revision";

/// Reply header of a stale read: milliseconds since the control node last knew that its state was current.
pub const STALE_AGE: &str = "ring-stale-age";

/// Request header of a client that sends no traffic to the instances that it reads. Its requests then delay no stop.
pub const SENDS_NO_TRAFFIC: &str = "ring-sends-no-traffic";

/// Reply header with the name of the control node that answered.
pub const SERVED_BY: &str = "ring-served-by";

/// Maximum size of a request body in bytes.
pub const MAX_BODY: usize = 4 << 20;

/// Largest value of a secret in bytes.
pub const MAX_SECRET: usize = 512 << 10;

/// Default port of the REST API.
pub const API_PORT: u16 = 3030;

/// Default port for the traffic between hosts.
pub const CLUSTER_PORT: u16 = 3031;
