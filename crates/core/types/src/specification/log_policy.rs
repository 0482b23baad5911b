//! The manifest field `logs`.

use serde::{Deserialize, Serialize};

/// The places in which the output of a deployment may outlive its instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPolicy {
    /// The archive of the node.
    pub archive: bool,
    /// The OTLP collector of the node.
    pub export: bool,
}

impl LogPolicy {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Default for LogPolicy {
    fn default() -> Self {
        Self { archive: true, export: true }
    }
}
