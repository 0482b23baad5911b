//! Converts other spellings of fields to the form that the tables read.

mod replaced;
pub(crate) mod short_forms;
