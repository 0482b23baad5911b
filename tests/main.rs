//! Tests that need more than one crate.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod architecture;
mod cluster;
mod e2e;
mod faults;
mod fuzz;
#[path = "seed/script.rs"]
mod script;
