//! Tests the networks of micro-VMs. Network namespaces simulate a host, its guests and the outside network.

mod closed;
mod cluster;
mod filter;
mod forwarding;
mod life;
mod ports;
pub(crate) mod world;
