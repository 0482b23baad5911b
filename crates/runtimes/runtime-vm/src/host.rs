//! Checks and uses the resources of the host.

pub(crate) mod files;
pub(crate) mod memory_budget;
pub(crate) mod probe;
pub(crate) mod punch_hole;
pub mod requirements;
pub(crate) mod spawn;
pub(crate) mod version;
