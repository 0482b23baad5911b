//! The cluster, its nodes, and the transfers between them.

pub(crate) mod data_format;
pub(crate) mod incarnation;
pub(crate) mod node;
pub(crate) mod transfer;
