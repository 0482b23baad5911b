//! The responses that ingress nodes have counted for a canary. They stay in the memory of the leader.

use crate::{NodeId, Timestamp};

/// The requests of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub requests: u64,
    /// Responses with a status of 500 or more, and failed connections. They are a part of `requests`.
    pub errors: u64,
}

impl Counts {
    /// The share of errors from 0 to 1. `None` without requests.
    pub fn error_rate(self) -> Option<f64> {
        (self.requests > 0).then(|| self.errors as f64 / self.requests as f64)
    }
}

impl std::ops::AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
    }
}

/// The requests of both versions in the same period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    pub canary: Counts,
    pub previous: Counts,
}

/// What the current leader knows about the requests of one canary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The start of the counts. It is never before the election, because a new leader has no counts.
    pub since: Timestamp,
    /// All requests from `since` on.
    pub total: Comparison,
    /// The requests of the last minute. A long good period would hide a late fault in `total`.
    pub recent: Comparison,
    /// Ingress nodes whose counts are missing or outdated.
    pub silent: Vec<NodeId>,
}
