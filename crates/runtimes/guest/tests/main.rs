//! Tests of the init program of micro-VMs.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod command;
mod common;
mod image_volumes;
mod surroundings;
mod workload;
