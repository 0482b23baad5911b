//! Users, tokens, trust rules, keys, secrets, access to hosts and the audit log.

pub(crate) mod access;
pub(crate) mod account;
pub(crate) mod audit;
pub(crate) mod authority;
mod host_access;
pub(crate) mod keys;
pub(crate) mod secret;
pub(crate) mod trust;
