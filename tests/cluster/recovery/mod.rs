//! Tests restores, empty starts and old snapshots by the rows that a small database returns.

mod copies;
mod hosts;
mod retention;
pub(crate) mod shop;
