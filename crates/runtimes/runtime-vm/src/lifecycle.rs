//! Prepares, starts, adopts, stops and removes instances.

pub(crate) mod adopt;
pub(crate) mod devices;
pub(crate) mod prepare;
pub(crate) mod resources;
pub(crate) mod start;
pub(crate) mod stop;
