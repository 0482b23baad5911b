//! Tests the networks of micro-VMs. Network namespaces simulate a host, its guests and the outside network.
#![allow(missing_docs, clippy::print_stdout)]

mod closed;
mod cluster;
mod filter;
mod life;
#[path = "../common/loud.rs"]
mod loud;
mod ports;
mod world;
