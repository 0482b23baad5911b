//! What users learn about the cluster: events, problems, the timeline and webhooks.

pub(crate) mod event;
pub(crate) mod problem;
pub(crate) mod timeline;
pub(crate) mod webhook;
