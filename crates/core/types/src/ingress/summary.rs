//! The sums that the leader computes from the reports of all ingress nodes.

use crate::observation::traffic::Observation;
use crate::{DeploymentId, NodeId, Span};

/// What the leader knows about the requests of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterTraffic {
    /// The canaries that wait for a decision. A new one can be missing for a second.
    pub canaries: Vec<ObservedCanary>,
    /// The length of the period of `routes`. It is zero before the first report.
    pub span: Span,
    /// The routes that had requests in this period. A route can have been deleted since.
    pub routes: Vec<RouteRates>,
    /// Ingress nodes whose counts are missing or outdated.
    pub silent: Vec<NodeId>,
}

impl ClusterTraffic {
    /// The observation of a canary, by the id of the new version.
    pub fn observation(&self, canary: DeploymentId) -> Option<&Observation> {
        self.canaries.iter().find(|one| one.deployment == canary).map(|one| &one.observation)
    }
}

/// A canary with its counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedCanary {
    /// The new version.
    pub deployment: DeploymentId,
    pub observation: Observation,
}

/// The recent requests of one route on all ingress nodes. A connection of a TCP route counts as a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RouteRates {
    /// The text of the [key](super::RouteKey).
    pub route: String,
    pub requests_per_hour: u64,
    /// Responses with a status from 500, [abandoned](super::RouteMetrics::abandoned) requests, and TCP connections that no instance accepted.
    pub errors_per_hour: u64,
    /// The part of the requests that the ingress has [answered itself](super::RouteMetrics::local).
    pub local_per_hour: u64,
    /// The median time until the response header, estimated from a histogram. None without HTTP responses to the other requests.
    pub p50_micros: Option<u64>,
    /// The same for the 99th percentile.
    pub p99_micros: Option<u64>,
}

impl RouteRates {
    pub fn is_tcp(&self) -> bool {
        self.route.strip_prefix("tcp:").is_some_and(|port| port.parse::<u16>().is_ok())
    }

    pub fn requests_per_second(&self) -> f64 {
        self.requests_per_hour as f64 / 3600.0
    }

    /// The requests that needed an instance.
    pub fn forwarded_per_hour(&self) -> u64 {
        self.requests_per_hour.saturating_sub(self.local_per_hour)
    }

    pub fn errors_per_second(&self) -> f64 {
        self.errors_per_hour as f64 / 3600.0
    }

    pub fn p50_ms(&self) -> Option<f64> {
        self.p50_micros.map(|micros| micros as f64 / 1000.0)
    }

    pub fn p99_ms(&self) -> Option<f64> {
        self.p99_micros.map(|micros| micros as f64 / 1000.0)
    }
}
