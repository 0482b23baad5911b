//! Converts Compose files to manifests.
//!
//! Each service becomes a deployment. The syntax for variables is the same, so variables stay in the manifest. Each key without an
//! equivalent is reported with the reason.

mod build;
mod convert;
mod converter;
mod deploy;
mod devices;
mod environment;
mod files;
mod health;
mod mounts;
mod ports;
mod project;
mod reasons;
mod service;
#[cfg(test)]
mod tests;

pub use convert::convert;
pub use project::{Conversion, Note, Project};
