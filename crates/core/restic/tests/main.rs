//! Tests with real folders, the `restic` program and S3 servers.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod bucket;
mod common;
mod failures;
mod locks;
mod network;
mod relay;
mod round_trip;
mod server;
