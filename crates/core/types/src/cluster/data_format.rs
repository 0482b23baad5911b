//! The number that says which programs can work together.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The format of stored rows, log entries and messages between hosts, together with the rules that apply them. A program works
/// with exactly one format, and migrates older data before it reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataFormat(pub u32);

impl DataFormat {
    /// The format of this program.
    pub const CURRENT: Self = Self(7);

    /// Converts a stored or received number. Format 1 is encoded as 0, like an absent field.
    pub const fn of(number: u32) -> Self {
        if number == 0 { Self(1) } else { Self(number) }
    }
}

impl Default for DataFormat {
    fn default() -> Self {
        Self::CURRENT
    }
}

impl fmt::Display for DataFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}
