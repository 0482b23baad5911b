//! The smallest values: ids, names, times, amounts and words.

pub(crate) mod backoff;
pub(crate) mod calendar;
pub(crate) mod error_text;
pub(crate) mod id;
pub(crate) mod name;
pub(crate) mod plural;
pub(crate) mod quantity;
pub(crate) mod shell;
pub(crate) mod time;
