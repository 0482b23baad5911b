//! The life of instances: `step` decides, `task` acts, and `ledger` remembers.

pub(crate) mod attachment;
pub(crate) mod client_request;
pub mod desired;
pub(crate) mod health;
pub(crate) mod instances;
pub(crate) mod ledger;
pub(crate) mod live_output;
pub(crate) mod mailbox;
pub(crate) mod outbox;
pub mod record;
pub mod step;
pub(crate) mod task;
