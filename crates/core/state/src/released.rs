//! Code that exists only for released versions.

mod apply;
pub(crate) mod causes;
pub(crate) mod texts;
