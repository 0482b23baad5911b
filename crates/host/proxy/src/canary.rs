//! Divides the clients of a route between two versions of its deployment, and counts the outcomes for each version.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use http::{HeaderMap, HeaderName};
use ring_types::DeploymentId;
use ring_types::ingress::{CanaryCounts, Outcomes};

/// A request with the id of a canary in this field reaches only the canary. The response repeats the field.
pub(crate) static HEADER: HeaderName = HeaderName::from_static("ring-canary");

/// One of the two versions behind a route. A route without a canary has only the stable one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Version {
    #[default]
    Stable,
    Canary,
}

/// The instances that a request asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Choice {
    /// The stable version. A canary with a weight replaces it if it does not work.
    #[default]
    PreferStable,
    /// The canary. The stable version replaces it if it does not work.
    PreferCanary,
    /// A smoke test must not succeed with the answer of the stable version.
    OnlyCanary,
}

/// The canary of one route.
pub(crate) struct Canary {
    /// In percent.
    pub(crate) weight: u32,
    /// The position of its first instance among those of the route.
    pub(crate) first: usize,
    pub(crate) turn: AtomicUsize,
    pub(crate) counters: Arc<VersionCounters>,
    id: String,
}

impl Canary {
    pub(crate) fn new(counters: Arc<VersionCounters>, weight: u32, first: usize) -> Self {
        Self { weight, first, turn: AtomicUsize::new(0), id: counters.deployment.to_string(), counters }
    }

    pub(crate) fn is_named_in(&self, headers: &HeaderMap) -> bool {
        headers.get(&HEADER).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(self.id.as_bytes()))
    }

    /// A client gets the same version for all routes and on all ingress nodes, so that a page and its assets fit together.
    pub(crate) fn choose(&self, client: IpAddr) -> Choice {
        let address = match client {
            IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
            IpAddr::V6(address) => address.to_bits(),
        };
        let id = self.counters.deployment.0.as_u128();
        let hash = [id >> 64, id, address >> 64, address].into_iter().fold(0, |hash, part| mix(hash ^ part as u64));
        if hash % 100 < u64::from(self.weight) { Choice::PreferCanary } else { Choice::PreferStable }
    }
}

/// The finalizer of SplitMix64. Ingress nodes of different releases must agree, so the function must not change.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// What a version did with a request or a connection of a TCP route.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    Answered,
    ServerError,
    FailedConnection,
}

/// The outcomes of both versions on all routes of a canary.
pub(crate) struct VersionCounters {
    pub(crate) deployment: DeploymentId,
    series: u64,
    /// By version and outcome. A request changes one counter, so a reader never sees an error without its request.
    counts: [[AtomicU64; 3]; 2],
}

impl VersionCounters {
    pub(crate) fn new(deployment: DeploymentId) -> Self {
        Self { deployment, series: rand::random(), counts: Default::default() }
    }

    pub(crate) fn count(&self, version: Version, outcome: Outcome) {
        self.counts[version as usize][outcome as usize].fetch_add(1, Relaxed);
    }

    pub(crate) fn read(&self) -> CanaryCounts {
        let [stable, canary] = self.counts.each_ref().map(|counts| {
            let [answered, server_errors, failed_connections] = counts.each_ref().map(|count| count.load(Relaxed));
            Outcomes { answered, server_errors, failed_connections }
        });
        CanaryCounts { deployment: self.deployment, series: self.series, stable, canary }
    }
}
