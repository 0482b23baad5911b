//! Tests with real folders, the `restic` program and an S3 server.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod bucket;
mod common;
mod failures;
mod round_trip;
