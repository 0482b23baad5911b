//! Tests of the state machine.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod attempts;
mod audit;
mod authority;
mod common;
mod execution;
mod generation;
mod hosts;
mod images;
mod indexes;
mod ingress;
mod job_images;
mod keys;
mod network;
mod plain;
mod refusals;
mod releases;
mod requests;
mod rosters;
mod webhooks;
mod workload_data;
