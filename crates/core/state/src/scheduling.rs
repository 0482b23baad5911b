//! Where and when instances may run.

pub(crate) mod capacity;
pub(crate) mod concurrency;
pub(crate) mod every_node;
pub(crate) mod failed_starts;
pub(crate) mod gpus;
pub(crate) mod migration;
pub(crate) mod node_group;
pub(crate) mod placement;
