//! What becomes of instances and deployments.

pub(crate) mod consequence;
pub(crate) mod exit;
pub(crate) mod health;
pub(crate) mod interruption;
pub(crate) mod reason;
pub(crate) mod start;
pub(crate) mod status;
