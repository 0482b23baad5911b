//! Code that exists only for clusters of released versions.

pub(crate) mod continuity;
pub(crate) mod labels;
pub(crate) mod logs;
pub(crate) mod reruns;
pub(crate) mod verdict;
