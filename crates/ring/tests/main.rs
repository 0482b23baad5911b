//! Tests of the program.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod arguments;
mod dev;
mod units;
