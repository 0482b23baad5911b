//! Finds and ends differences in the history of a cluster. Raft assumes that no member forgets an entry, and a disk that returns to
//! a snapshot breaks this. See docs/design/raft.md#old-copies.

pub(crate) mod abstention;
pub(crate) mod comparison;
pub(crate) mod conflict;
pub(crate) mod marks;
pub(crate) mod set_aside;
