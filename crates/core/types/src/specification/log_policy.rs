//! The manifest field `logs`.

use serde::{Deserialize, Serialize};

/// The places that get the output of a deployment, apart from the log of its runtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPolicy {
    /// The archive of the node.
    pub archive: bool,
    /// The OTLP collector of the node.
    pub export: bool,
    /// One reader gets the exact bytes of a job while it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub live: bool,
}

impl LogPolicy {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Default for LogPolicy {
    fn default() -> Self {
        Self { archive: true, export: true, live: false }
    }
}
