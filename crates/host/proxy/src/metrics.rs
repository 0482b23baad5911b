//! The counters of a route, and their growth in a period.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use http::StatusCode;
use ring_types::ingress::{LATENCY_BUCKETS, RouteMetrics};

#[derive(Default)]
pub(crate) struct Counters {
    started: AtomicU64,
    ended: AtomicU64,
    errors: AtomicU64,
    abandoned: AtomicU64,
    local: AtomicU64,
    responses: [AtomicU64; 5],
    latency: [AtomicU64; LATENCY_BUCKETS.len() + 1],
    latency_micros: AtomicU64,
    /// The values at the end of the last period.
    reported: Mutex<RouteMetrics>,
}

impl Counters {
    pub(crate) fn start(&self) {
        self.started.fetch_add(1, Relaxed);
    }

    pub(crate) fn respond(&self, status: StatusCode, latency: Duration, is_local: bool) {
        if is_local && !status.is_server_error() {
            self.local.fetch_add(1, Relaxed);
        }
        self.responses[usize::from(status.as_u16() / 100).clamp(1, 5) - 1].fetch_add(1, Relaxed);
        let seconds = latency.as_secs_f64();
        self.latency[LATENCY_BUCKETS.iter().take_while(|bound| seconds > **bound).count()].fetch_add(1, Relaxed);
        self.latency_micros.fetch_add(latency.as_micros() as u64, Relaxed);
    }

    pub(crate) fn abandon(&self) {
        self.abandoned.fetch_add(1, Relaxed);
    }

    pub(crate) fn end(&self, unanswered: bool) {
        if unanswered {
            self.errors.fetch_add(1, Relaxed);
        }
        self.ended.fetch_add(1, Relaxed);
    }

    /// None before the first request.
    pub(crate) fn read(&self, route: &str) -> Option<RouteMetrics> {
        let read = |counter: &AtomicU64| counter.load(Relaxed);
        let (ended, requests) = (read(&self.ended), read(&self.started));
        (requests > 0).then(|| RouteMetrics {
            route: route.to_owned(),
            requests,
            responses: self.responses.iter().map(read).collect(),
            errors: read(&self.errors),
            active: requests.saturating_sub(ended),
            latency: self.latency.iter().map(read).collect(),
            latency_micros: read(&self.latency_micros),
            abandoned: read(&self.abandoned),
            local: read(&self.local),
        })
    }

    /// The growth since the last call. None without a new request or response.
    pub(crate) fn end_period(&self, route: &str) -> Option<RouteMetrics> {
        let mut reported = ring_support::lock(&self.reported);
        let now = RouteMetrics { active: 0, ..self.read("")? };
        if now == *reported {
            return None;
        }
        let growth = |now: &[u64], before: &[u64]| -> Vec<u64> {
            now.iter().zip(before.iter().chain(std::iter::repeat(&0))).map(|(now, before)| now.saturating_sub(*before)).collect()
        };
        let period = RouteMetrics {
            route: route.to_owned(),
            requests: now.requests.saturating_sub(reported.requests),
            responses: growth(&now.responses, &reported.responses),
            errors: now.errors.saturating_sub(reported.errors),
            active: 0,
            latency: growth(&now.latency, &reported.latency),
            latency_micros: now.latency_micros.saturating_sub(reported.latency_micros),
            abandoned: now.abandoned.saturating_sub(reported.abandoned),
            local: now.local.saturating_sub(reported.local),
        };
        *reported = now;
        Some(period)
    }
}
