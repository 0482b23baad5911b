//! The Raft member: its replica, its membership and its elections, and the openraft types of this crate.

pub(crate) mod codec;
pub(crate) mod dead_leader;
mod isolation;
#[cfg(test)]
mod malformed_input_tests;
pub(crate) mod members;
#[cfg(test)]
mod openraft_tests;
pub(crate) mod replica;
mod stalled_disk;
pub(crate) mod types;
