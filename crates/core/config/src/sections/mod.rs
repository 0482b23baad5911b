//! The declarations of all keys.

pub(crate) mod agent;
pub(crate) mod context;
pub(crate) mod control;
pub(crate) mod dashboard;
pub(crate) mod image_store;
pub(crate) mod images;
pub(crate) mod ingress;
pub(crate) mod logs;
pub(crate) mod micro_vms;
pub(crate) mod network;
pub(crate) mod rest;
pub(crate) mod runtime;
pub(crate) mod security;
pub(crate) mod server;
pub(crate) mod telemetry;

use std::sync::LazyLock;

use self::context::ContextSection;
use self::server::ServerSection;
use crate::key::Key;
use crate::section::Section;

/// All keys, in the order of their declarations.
pub(crate) static KEYS: LazyLock<Vec<Key>> =
    LazyLock::new(|| [ContextSection::keys("contexts.NAME"), ServerSection::keys("server")].concat());

pub(crate) fn find_key(path: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.path == path)
}

pub(crate) fn is_section(path: &str) -> bool {
    KEYS.iter().any(|key| key.path.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}
