//! The commands that replace one version by the next.

mod canaries;
mod config_restarts;
pub(super) mod previous;
mod releases;
pub(super) mod rollouts;
pub(super) mod smoke_tests;
pub(super) mod strategy;
