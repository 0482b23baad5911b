//! Tests of the runtime with real processes.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "clippy recognises test code only in test functions"
)]

mod cluster_network;
mod common;
mod inside;
mod process;
