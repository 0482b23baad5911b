//! The version that the control nodes of a cluster have in common.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A cluster version: the newest format of log entries and rows that all control nodes support. A release supports all versions
/// up to its own. The version of a cluster never decreases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataFormat(pub u32);

impl DataFormat {
    /// The version of clusters that do not store one.
    pub const FIRST: Self = Self(1);

    /// Converts a stored or received number. 0 means that no version was sent: the first one.
    pub const fn of(number: u32) -> Self {
        if number == 0 { Self::FIRST } else { Self(number) }
    }
}

impl Default for DataFormat {
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for DataFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
