//! Tests of pushes to a simulated control node.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod archives;
mod control_node;
mod engines;
mod transfers;
mod uploads;
