//! Puts the state of deployments and the result of a wait into words. No exit code depends on these files.

pub(super) mod deployment;
pub(super) mod failure;
mod indexes;
pub(super) mod progress;
pub(super) mod release;

pub(crate) use deployment::{exit_summary, explain, start_warnings, summary};
pub(crate) use failure::{SCALED_TO_ZERO, overtaken};
pub(crate) use release::succeeded;
