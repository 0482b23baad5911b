//! The data of metrics, output, problems and webhooks.

pub mod metrics;
pub mod output;
pub(crate) mod problem;
pub mod traffic;
pub(crate) mod webhook;
