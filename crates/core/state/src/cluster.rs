//! The cluster and its nodes: versions, identities, outages and removals.

pub(crate) mod disconnect;
pub(crate) mod format;
pub(crate) mod host;
pub(crate) mod incarnation;
pub(crate) mod node_change;
pub(crate) mod outage;
pub(crate) mod remains;
pub(crate) mod roster;
