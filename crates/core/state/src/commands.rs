//! The content of log entries, and the replies to them.

pub(crate) mod action;
pub(crate) mod command;
pub(crate) mod properties;
pub(crate) mod refusal;
pub(crate) mod reply;
pub(crate) mod report;
