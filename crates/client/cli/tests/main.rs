//! Tests of the command line, against a server with prepared replies.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod completion;
mod configuration;
mod exec;
mod first_use;
mod hosts;
mod inputs;
mod jobs;
mod logs;
mod manifests;
mod names;
mod network;
mod plans;
mod projects;
mod push;
mod reference;
mod releases;
mod resources;
mod run;
mod short_commands;
mod support;
mod updates;
mod volumes;
mod waits;
