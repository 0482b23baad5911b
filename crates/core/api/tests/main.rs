//! Tests of manifests and the public types.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod compose;
mod content;
mod documented_calls;
mod formats;
mod job_and_container_fields;
mod manifest;
mod reference;
mod schema;
mod server;
mod validator;
mod variables;
