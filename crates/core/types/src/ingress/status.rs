//! The status and the metrics of an ingress process. They never enter the log.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The upper bounds of the latency histogram, in seconds.
pub const LATENCY_BUCKETS: [f64; 12] = [0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Interpolates within a bucket, like `histogram_quantile` of Prometheus. The result is at most the last bound.
pub fn latency_quantile_micros(buckets: &[f64], share: f64) -> Option<u64> {
    let mut rank = buckets.iter().sum::<f64>() * share;
    if rank <= 0.0 {
        return None;
    }
    let mut seconds = 0.0;
    for (count, bound) in buckets.iter().zip(LATENCY_BUCKETS) {
        if rank <= *count {
            seconds += (bound - seconds) * rank / count;
            break;
        }
        (rank, seconds) = (rank - count, bound);
    }
    Some((seconds * 1e6).round() as u64)
}

/// A client that leaves earlier has only changed its mind.
pub const SLOW_RESPONSE: std::time::Duration = std::time::Duration::from_millis(2500);

/// The counters of one route since the start of the process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteMetrics {
    /// The text of the route key. Empty for requests without a route.
    pub route: String,
    /// Requests, or connections of a TCP route.
    pub requests: u64,
    /// Responses by status class, from 1xx to 5xx.
    pub responses: Vec<u64>,
    /// Requests or connections that no instance answered.
    pub errors: u64,
    /// Requests or connections in progress.
    pub active: u64,
    /// Times until the response header: one count for each of [`LATENCY_BUCKETS`], and one for longer times. Not cumulative.
    pub latency: Vec<u64>,
    /// The sum of these times.
    pub latency_micros: u64,
    /// Requests whose client left after it had waited for the response header for [`SLOW_RESPONSE`] or longer.
    pub abandoned: u64,
    /// Responses below status 500 that the ingress gave itself: redirects, and rejections by the rules of the route.
    pub local: u64,
}

impl RouteMetrics {
    /// A request that no instance answered gets a status from 500. A TCP route has no responses.
    pub fn failed(&self) -> u64 {
        self.responses.get(4).copied().unwrap_or_default().max(self.errors).saturating_add(self.abandoned)
    }

    /// The requests that needed an instance. The others say nothing about the site, and a bot can send any number of them.
    pub fn forwarded(&self) -> u64 {
        self.requests.saturating_sub(self.local)
    }

    /// The latencies of these requests. The ingress answers at once, so its own responses are the fastest.
    pub fn forwarded_latency(&self) -> Vec<u64> {
        let mut rest = self.local;
        let without_local = |count: &u64| {
            let own = rest.min(*count);
            rest -= own;
            count - own
        };
        self.latency.iter().map(without_local).collect()
    }
}

/// The status of the ingress process of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IngressStatus {
    /// The open ports.
    pub listening: Vec<SocketAddr>,
    /// Current problems, such as an occupied port, each with its next step.
    pub problems: Vec<String>,
    /// Open client connections.
    pub connections: u64,
    /// The routes that have had requests.
    pub routes: Vec<RouteMetrics>,
    /// The last time at which the access log of this process has lost a line.
    pub log_dropped_at: Option<crate::Timestamp>,
}
