//! Communicates with the init of ring in a guest.

pub(crate) mod connection;
pub(crate) mod exec;
pub(crate) mod exec_and_stats;
pub(crate) mod start_request;
