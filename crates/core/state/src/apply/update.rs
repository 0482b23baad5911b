//! The commands that replace one version by the next.

mod canaries;
mod config_changes;
pub(super) mod order;
pub(super) mod previous;
mod releases;
mod restarts;
pub(super) mod rollouts;
mod smoke_tests;
pub(super) mod strategy;
