//! The manifest field `update`: how a new version of a worker replaces the old one.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{CanaryPolicy, Span};

/// The pace of the rolling updates of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdatePolicy {
    /// Maximum number of slots that are replaced at the same time.
    pub parallelism: UpdateParallelism,
    pub order: UpdateOrder,
    /// Longest time between two ready instances. `None`: the setting of the control node that accepted the update.
    pub deadline: Option<Span>,
    pub canary: Option<CanaryPolicy>,
    /// Time in which a stopping instance still serves clients that have not seen its removal. `None`: until it has no clients, at
    /// most [`Self::STOP_DELAY`].
    pub stop_delay: Option<Span>,
}

impl UpdatePolicy {
    /// A proxy that polls once a second needs half of this time.
    pub const STOP_DELAY: Span = Span::seconds(2);
    /// The delay counts for the deadline of an update, so its limit is well below the default deadline.
    pub const MAX_STOP_DELAY: Span = Span::seconds(300);
}

/// A number of slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateParallelism {
    Count(u32),
    /// A share of the replicas.
    Percent(u32),
}

impl UpdateParallelism {
    /// The number of slots for a worker with this number of replicas. A percentage is rounded up, and the result is at least 1.
    pub fn of(self, replicas: u32) -> u32 {
        let slots = match self {
            Self::Count(count) => count,
            Self::Percent(percent) => replicas.saturating_mul(percent).div_ceil(100),
        };
        slots.max(1)
    }
}

impl Default for UpdateParallelism {
    fn default() -> Self {
        Self::Count(1)
    }
}

impl fmt::Display for UpdateParallelism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Count(count) => write!(f, "{count}"),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl FromStr for UpdateParallelism {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = match text.trim().strip_suffix('%') {
            Some(percent) => percent.parse().map(Self::Percent),
            None => text.trim().parse().map(Self::Count),
        };
        parsed.map_err(|_| format!("'{text}' is not a whole number such as 3, or a whole percentage such as 25%"))
    }
}

/// The order of the two instances of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateOrder {
    /// The old instance stops when the new one is ready, unless data or capacity prevent an overlap.
    #[default]
    StartFirst,
    /// The new instance starts when the old one has ended.
    StopFirst,
}

words!(UpdateOrder { StartFirst = "start_first", StopFirst = "stop_first" });

#[cfg(test)]
mod tests {
    use super::UpdateParallelism::{self, Count, Percent};

    #[test]
    fn a_percentage_is_rounded_up_to_at_least_one() {
        assert_eq!([0, 1, 4, 5, 100].map(|replicas| Percent(25).of(replicas)), [1, 1, 1, 2, 25]);
        assert_eq!((Percent(100).of(7), Count(3).of(100)), (7, 3));
    }

    #[test]
    fn only_whole_numbers_and_percentages_are_read() {
        for value in [Count(3), Percent(25)] {
            assert_eq!(value.to_string().parse::<UpdateParallelism>(), Ok(value));
        }
        for wrong in ["", "%", "-1", "1.5", "12.5%", "half", "5%%"] {
            assert!(wrong.parse::<UpdateParallelism>().is_err(), "{wrong}");
        }
    }
}
