//! The files that commands write: tokens, and the contexts in `config.toml`. `ring-config` reads that file.

mod credentials;
pub(crate) mod edit;
mod files;
mod known_nodes;

pub(crate) use credentials::{Credential, Credentials, Origin};
pub(crate) use files::{lock_folder_of, rewrite};
pub(crate) use known_nodes::ControlNodes;
