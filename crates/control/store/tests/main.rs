//! Tests of Raft and its storage.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod catchup;
mod cluster;
mod common;
mod damage;
mod envelope;
mod failure;
mod kill;
mod upgrade;
mod votes;
