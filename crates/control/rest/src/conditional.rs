//! Reads that wait for a change (long polling).
//!
//! The request contains the `ETag` of the last reply in `If-None-Match`, and the longest wait in `Prefer: wait=SECONDS`.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ring_api::REVISION;
use ring_dispatcher::Topic;
use ring_state::State;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep_until};

use super::App;
use super::auth::{Caller, Resource, Verb};
use super::error::{ApiError, Result};
use crate::clock;

/// Longest wait. Clients and proxies cancel requests that take much longer.
const LONGEST_WAIT: Duration = Duration::from_secs(10);

const PREFER: &str = "prefer";

/// The condition of a request.
pub(super) struct ConditionalRead {
    known: Option<HeaderValue>,
    wait: Option<Duration>,
}

impl FromRequestParts<App> for ConditionalRead {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self> {
        Ok(Self { known: parts.headers.get(header::IF_NONE_MATCH).cloned(), wait: wait_of(&parts.headers) })
    }
}

/// Reads `wait` from the header `Prefer`. RFC 7240 requires servers to ignore unknown preferences and invalid values.
fn wait_of(headers: &HeaderMap) -> Option<Duration> {
    let preferences = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    let mut waits = preferences.filter_map(|preference| preference.split(';').next()?.trim().strip_prefix("wait="));
    let seconds: u64 = waits.next()?.trim_matches('"').parse().ok()?;
    Some(Duration::from_secs(seconds).min(LONGEST_WAIT))
}

impl ConditionalRead {
    pub(super) fn longest_wait(&self) -> Duration {
        self.wait.unwrap_or_default()
    }

    /// Replies with the result of `read` as soon as it differs from the `ETag` of the request. `topics` must cover all data that
    /// `read` uses.
    pub(super) async fn answer<T: Serialize>(
        self,
        app: &App,
        mut caller: Caller,
        mut state: State,
        topics: Vec<Topic>,
        read: impl Fn(&State, &Caller) -> Result<T>,
    ) -> Result<Response> {
        if self.wait.is_none() && self.known.is_none() {
            return Ok(axum::Json(read(&state, &caller)?).into_response());
        }
        let end = Instant::now() + self.longest_wait();
        let mut changes = app.notifier.subscribe(topics);
        // The subscription starts first, so no change is missed. The local state can be newer than the state of the request.
        let local = app.store.local_state();
        if local.revision() > state.revision() {
            state = local;
        }
        loop {
            let body = serde_json::to_vec(&read(&state, &caller)?).map_err(|error| ApiError::internal(error.to_string()))?;
            let (tag, revision) = (tag(&body), state.revision().0);
            if self.known.as_ref() != Some(&tag) {
                let kind = HeaderValue::from_static("application/json");
                let headers = [(header::CONTENT_TYPE, kind), (header::ETAG, tag)];
                return Ok((headers, [(REVISION, HeaderValue::from(revision))], body).into_response());
            }
            // A waiting request must not keep old rows in memory.
            drop(state);
            let should_stop = tokio::select! {
                change = changes.next() => change.is_none(),
                () = sleep_until(end) => true,
            };
            if should_stop {
                return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, tag)]).into_response());
            }
            state = app.store.local_state();
            caller = Caller::from_token_hash(&state, &caller.token.hash, clock::now())
                .ok_or_else(|| ApiError::unauthenticated("the token was revoked or has expired"))?;
            caller.require(Verb::Read, Resource::Deployments)?;
        }
    }
}

fn tag(body: &[u8]) -> HeaderValue {
    let hash = hex::encode(&Sha256::digest(body)[..16]);
    // Hexadecimal digits are valid in every header.
    HeaderValue::from_str(&format!("\"{hash}\"")).unwrap_or_else(|_| HeaderValue::from_static("\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preferred_wait_is_read_and_bounded() {
        let wait = |value: &'static str| {
            wait_of(&[(header::HeaderName::from_static(PREFER), HeaderValue::from_static(value))].into_iter().collect())
        };
        assert_eq!(wait("wait=3"), Some(Duration::from_secs(3)));
        assert_eq!(wait("respond-async, wait=\"4\"; x=1"), Some(Duration::from_secs(4)));
        assert_eq!(wait("wait=86400"), Some(LONGEST_WAIT));
        assert_eq!((wait("wait=soon"), wait("handling=strict")), (None, None));
    }
}
