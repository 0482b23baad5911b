//! Canaries and the requests of routes. The counts are in the memory of the leader, so an election resets them.

use ring_types::{DeploymentId, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The step of a canary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum CanaryPhase {
    /// Not all canary instances are ready.
    #[default]
    Starting,
    /// ring compares both versions until the end of `duration`.
    Observing,
    /// The canary has no `duration`, so ring compares both versions until a user promotes it.
    AwaitingPromotion,
    /// The canary is promoted, and old instances still run.
    Promoted,
}

words!(CanaryPhase { Starting = "starting", Observing = "observing", AwaitingPromotion = "awaiting_promotion", Promoted = "promoted" });

/// One of the two versions of a canary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CanaryVersion {
    /// Id of the deployment.
    pub id: DeploymentId,
    /// Image reference.
    pub image: String,
    /// Number of instances that receive requests.
    pub ready: u32,
    /// Number of instances that the version should have before the promotion.
    pub replicas: u32,
    /// Requests through routes during the observation.
    pub requests: u64,
    /// Responses with a status of 500 or more, and failed connections.
    pub errors: u64,
}

impl CanaryVersion {
    /// A version without instances and requests.
    pub fn new(id: DeploymentId, image: impl Into<String>) -> Self {
        Self { id, image: image.into(), ready: 0, replicas: 0, requests: 0, errors: 0 }
    }

    /// The share of errors from 0 to 1. `None` without requests.
    pub fn error_rate(&self) -> Option<f64> {
        ring_types::traffic::Counts { requests: self.requests, errors: self.errors }.error_rate()
    }
}

/// An update with a canary that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Canary {
    /// Namespace.
    pub namespace: String,
    /// Name of the worker.
    pub name: String,
    /// Name of the release of the worker.
    #[serde(default)]
    pub release: Option<String>,
    /// Current step.
    pub phase: CanaryPhase,
    /// Percentage of the clients that reach the new version before the promotion.
    #[schema(maximum = 100)]
    pub weight: u32,
    /// The tolerated difference of the error rates, such as `2%`.
    pub max_error_rate: String,
    /// The new version.
    pub canary: CanaryVersion,
    /// The old version.
    pub previous: CanaryVersion,
    /// Start of the counts. Null if there are none, for example because the leader did not answer.
    #[serde(default)]
    pub observed_since: Option<Timestamp>,
    /// Expected end of the observation, or after a promotion the end of `keep_previous`.
    #[serde(default)]
    pub until: Option<Timestamp>,
    /// Names of the ingress nodes whose counts are missing. ring promotes only when they report.
    #[serde(default)]
    pub silent_nodes: Vec<String>,
}

impl Canary {
    /// A canary that is starting.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>, canary: CanaryVersion, previous: CanaryVersion) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
            release: None,
            phase: CanaryPhase::Starting,
            weight: 0,
            max_error_rate: String::new(),
            canary,
            previous,
            observed_since: None,
            until: None,
            silent_nodes: Vec::new(),
        }
    }
}

/// The recent requests of one route on all ingress nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RouteTraffic {
    /// Namespace.
    pub namespace: String,
    /// Name of the worker.
    pub deployment: String,
    /// Host name. Empty for a TCP route.
    #[serde(default)]
    pub host: String,
    /// Path. Empty for a TCP route.
    #[serde(default)]
    pub path: String,
    /// Port of a TCP route.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 65535)]
    pub listen: Option<u16>,
    /// Requests in each second. A TCP route counts connections.
    pub requests_per_second: f64,
    /// Responses with a status of 500 or more, failed connections, and requests whose client gave up after a long wait, in each
    /// second.
    pub errors_per_second: f64,
    /// Median time until the response, in milliseconds. Null without HTTP requests.
    #[serde(default)]
    pub p50_ms: Option<f64>,
    /// The time within which 99 % of the responses arrived, in milliseconds. Null without HTTP requests.
    #[serde(default)]
    pub p99_ms: Option<f64>,
}

/// Reply to `GET /ingress/traffic`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Traffic {
    /// Length of the measured period in seconds.
    pub seconds: u64,
    /// The routes that the caller may read.
    pub routes: Vec<RouteTraffic>,
    /// Names of the ingress nodes whose counts are missing.
    #[serde(default)]
    pub silent_nodes: Vec<String>,
}
