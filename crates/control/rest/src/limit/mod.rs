//! Limits for one caller, and for the requests of all callers that wait for the store.

mod backlog;
mod request_rate;
mod streams;

use std::time::Duration;

use ring_types::TokenId;

use crate::client_subnet::ClientSubnet;
use crate::rate_limit::{Rate, RateLimiter};
pub(crate) use backlog::{Backlog, Weight};
pub(super) use request_rate::{check_rate, record_limit, token_of};
use streams::StreamLimiter;
pub(crate) use streams::StreamPermit;

/// Forwarded connections have their own limit, because one connection pool would use up the streams of a token.
const FORWARDS_PER_TOKEN: u32 = 256;

/// Limits for one caller. Each control node counts separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallerLimits {
    /// Requests of one token for each second, with a burst of twice as many. 0 disables the limit.
    pub requests_per_second: u32,
    /// Requests without a known token for each second and address, with a burst of five times as many. 0 disables the limit.
    pub anonymous_per_second: u32,
    /// Concurrent streams of one token: followed logs and events, overviews, and exec sessions. 0 disables the limit.
    pub streams_per_token: u32,
    /// Longest wait for the next bytes of a request body.
    pub body_idle_timeout: Duration,
    /// Longest time for a complete request body.
    pub body_timeout: Duration,
}

impl Default for CallerLimits {
    fn default() -> Self {
        Self {
            requests_per_second: 2000,
            anonymous_per_second: 100,
            streams_per_token: 64,
            body_idle_timeout: Duration::from_secs(10),
            // Enough for 4 MiB at 70 KB per second.
            body_timeout: Duration::from_mins(1),
        }
    }
}

/// Applies the limits for callers.
pub(super) struct CallerLimiter {
    tokens: RateLimiter<TokenId>,
    anonymous: RateLimiter<ClientSubnet>,
    streams: StreamLimiter,
    forwards: StreamLimiter,
}

impl CallerLimiter {
    pub(super) fn new(limits: CallerLimits) -> Self {
        let rate = |per_second: u32, times: u32| Rate { per_second, burst: per_second.saturating_mul(times) };
        Self {
            tokens: RateLimiter::new(rate(limits.requests_per_second, 2)),
            anonymous: RateLimiter::new(rate(limits.anonymous_per_second, 5)),
            streams: StreamLimiter::new(limits.streams_per_token, "logs, events, dashboards, exec sessions"),
            forwards: StreamLimiter::new(FORWARDS_PER_TOKEN, "forwarded connections"),
        }
    }

    pub(super) fn forwards(&self) -> &StreamLimiter {
        &self.forwards
    }

    pub(super) fn streams(&self) -> &StreamLimiter {
        &self.streams
    }
}
