//! The output and the usage of instances.

pub(crate) mod archive;
pub(crate) mod export;
pub(crate) mod history;
pub(crate) mod metrics;
pub(crate) mod search;
pub(crate) mod stats;
pub(crate) mod stats_cache;
pub(crate) mod usage;
pub(crate) mod usage_buffer;
