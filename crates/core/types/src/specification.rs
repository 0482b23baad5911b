//! The specification of a deployment, with one file for each group of fields.

pub(crate) mod artifacts;
pub(crate) mod backup;
pub(crate) mod canary;
pub(crate) mod check;
pub(crate) mod container;
pub(crate) mod data;
pub(crate) mod data_paths;
pub(crate) mod job;
pub(crate) mod lifecycle;
pub(crate) mod literal_passwords;
pub(crate) mod log_policy;
pub(crate) mod mount;
pub(crate) mod networks;
pub(crate) mod one_off;
pub(crate) mod parts;
pub(crate) mod passwords;
pub(crate) mod private;
pub(crate) mod process;
pub(crate) mod release;
pub(crate) mod security;
pub(crate) mod spec;
pub mod spec_limits;
pub(crate) mod update;
pub(crate) mod upload;
