//! Proposals and linearizable reads: from the caller to the leader, and the reply.

pub(crate) mod forward;
pub(crate) mod propose;
mod read;
pub(crate) mod retry;
mod revocation;
pub(crate) mod write_queue;
