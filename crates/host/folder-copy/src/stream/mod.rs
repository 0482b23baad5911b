//! Copies a folder in several passes over a stream that goes one way. The sender remembers the state of the copy and makes
//! all decisions, so the receiver only executes its messages.

mod changes;
mod listing;
pub(crate) mod receiver;
pub(crate) mod sender;
mod wire;
