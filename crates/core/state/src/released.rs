//! Code that exists only for released versions.

pub(crate) mod causes;
pub(crate) mod texts;
