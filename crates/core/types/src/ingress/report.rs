//! The counts that an ingress process sends to the leader with the heartbeats of its node. They never enter the log.

use serde::{Deserialize, Serialize};

use super::RouteMetrics;
use crate::observation::traffic::Counts;
use crate::{DeploymentId, Span};

/// The outcomes of the requests to one version. Each request has one of them. A connection of a TCP route counts as a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outcomes {
    /// Responses with a status below 500, and accepted TCP connections.
    pub answered: u64,
    /// Responses with a status from 500, of an instance or of the proxy.
    pub server_errors: u64,
    /// Requests whose connection to an instance failed, even if a retry succeeded.
    pub failed_connections: u64,
}

impl Outcomes {
    /// All requests, and the failed ones among them.
    pub fn counts(self) -> Counts {
        let errors = self.server_errors.saturating_add(self.failed_connections);
        Counts { requests: self.answered.saturating_add(errors), errors }
    }

    /// The outcomes after an earlier reading of the same counters. None if `earlier` is in fact the later reading.
    pub fn since(self, earlier: Self) -> Option<Self> {
        Some(Self {
            answered: self.answered.checked_sub(earlier.answered)?,
            server_errors: self.server_errors.checked_sub(earlier.server_errors)?,
            failed_connections: self.failed_connections.checked_sub(earlier.failed_connections)?,
        })
    }
}

/// The counters of one ingress process for all routes of a canary. They only grow, so a lost or repeated report changes no sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryCounts {
    /// The new version.
    pub deployment: DeploymentId,
    /// A random number that changes when the counters start at zero again, as in a new process.
    pub series: u64,
    pub stable: Outcomes,
    pub canary: Outcomes,
}

/// The requests of the routes in a period that has just ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RoutePeriod {
    /// The length of the period.
    pub span: Span,
    /// The growth of the counters of each route that had requests. `active` is zero.
    pub routes: Vec<RouteMetrics>,
}

/// One report of an ingress process. Even an empty one shows that the process works.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TrafficReport {
    /// All canaries that the process serves.
    pub canaries: Vec<CanaryCounts>,
    /// Each period is in only one report, and most reports have none.
    pub period: Option<RoutePeriod>,
}

impl TrafficReport {
    /// Replaces a report that was not sent yet, and keeps its period if this report has none.
    pub fn replacing(self, unsent: Option<Self>) -> Self {
        Self { period: self.period.or_else(|| unsent?.period), ..self }
    }
}
