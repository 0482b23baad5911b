//! Converts other spellings of fields to the form that the tables and the servers of all releases read.

mod replaced;
pub(crate) mod short_forms;
