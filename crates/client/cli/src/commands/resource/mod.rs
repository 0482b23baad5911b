//! Shared parts of the commands for resources, such as `ring secret`, `ring config` and `ring volume`.

mod actions;
mod groups;
mod lookup;
mod managed;
mod stopping;

pub(crate) use actions::{Delete, Inspect, list};
pub(crate) use groups::ResourceGroup;
pub(crate) use lookup::{Purpose, resolve_name};
pub(crate) use managed::Managed;
pub(crate) use stopping::StopTimeout;
