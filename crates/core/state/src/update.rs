//! The way from one version to the next: strategies, rolling updates, canaries and releases. `apply/update/` has their commands.

pub(crate) mod canary;
pub(crate) mod release;
pub(crate) mod rollout;
pub(crate) mod strategy;
pub(crate) mod switchover;
mod writers;
