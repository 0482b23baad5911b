//! Health checks of the instances on this node.
//!
//! [`Prober`] runs the probes, and [`checks`] evaluates them without I/O. Changes go to the task of the instance, which reports
//! them. Single results stay in a [`History`] on this node, which control nodes can request.

mod checks;
mod history;
mod probe;
mod prober;
mod role;

pub(crate) use history::{History, ProbeResult};
pub(crate) use probe::ProbeTarget;
pub(crate) use prober::Prober;
