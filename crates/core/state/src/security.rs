//! Users, tokens, trust rules, keys, secrets and the audit log.

pub(crate) mod access;
pub(crate) mod account;
pub(crate) mod audit;
pub(crate) mod authority;
pub(crate) mod keys;
pub(crate) mod secret;
pub(crate) mod trust;
