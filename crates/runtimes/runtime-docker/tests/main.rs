//! Tests of the runtime with real Docker and Podman engines.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "clippy recognises test code only in test functions"
)]

mod cluster_network;
mod common;
mod docker;
mod files;
mod host;
mod images;
mod mounts;
mod outages;
mod podman;
mod probes;
mod process;
mod registry;
