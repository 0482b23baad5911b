//! Tests of the runtime for micro-VMs.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "clippy recognises test code only in test functions"
)]

mod apart;
mod image;
mod lives;
mod net;
mod tiny;
mod vm;
