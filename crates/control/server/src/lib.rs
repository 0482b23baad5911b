//! The control node: builds it from its components, and creates, joins, restores and recovers clusters.

// The futures of agent sessions have deeply nested types.
#![recursion_limit = "256"]

mod acme;
pub mod node;
mod services;

pub use ring_api::{API_PORT, CLUSTER_PORT};
pub use ring_ca::{pki, tls};
pub use ring_state::JoinRole;
