//! The connections between members, in both directions.

pub(crate) mod append_stream;
pub(crate) mod network;
pub(crate) mod peers;
pub(crate) mod probe;
pub(crate) mod service;
