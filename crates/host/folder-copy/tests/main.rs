//! Tests of archives and moves, with real folders.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod archives;
mod artifacts;
mod common;
mod invalid_archives;
mod layers;
mod live_changes;
mod moves;
mod random_changes;
mod random_merges;
mod uploads;
