//! The view of the state for one request. Permissions and the reply use the same view.

use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method};
use ring_api::{REVISION, STALE_AGE, query};
use ring_state::State;

use super::App;
use super::error::{ApiError, Result};
use super::limit::Weight;

/// The state for one request. Reads use the current state, or the local copy with `?consistency=stale`. Writes use the local
/// copy, because the command is checked again when it is applied.
#[derive(Clone)]
pub(super) struct StateView {
    pub(super) state: State,
    /// Age of the last confirmation that the local copy was current. Only for stale reads.
    age: Option<Duration>,
}

impl StateView {
    pub(super) async fn for_request(app: &App, method: &Method, query: &str) -> Result<Self> {
        let (is_stale, is_read) = (query::stale(query)?, *method == Method::GET);
        let has_room = if is_read { is_stale || app.reads().accepts() } else { app.writes().accepts() };
        // Without a leader, the error has to name the missing control nodes.
        let has_leader = !app.heartbeats.lost_leader();
        if !has_room && has_leader {
            return Err(ApiError::overloaded(if is_read { "reads" } else { "changes" }));
        }
        if is_stale {
            return Ok(Self { state: app.store.local_state(), age: Some(app.heartbeats.leader_contact_age()) });
        }
        if !is_read && has_leader {
            return Ok(Self { state: app.store.local_state(), age: None });
        }
        Self::current(app).await
    }

    pub(super) async fn current(app: &App) -> Result<Self> {
        let _waiting = app.reads().enter(Weight::ONE);
        Ok(Self { state: app.store.read().await?, age: None })
    }

    /// Whether the request asked for the local copy.
    pub(super) fn is_stale(&self) -> bool {
        self.age.is_some()
    }

    /// The headers that describe this state.
    pub(super) fn label(&self) -> StateHeaders {
        StateHeaders { revision: self.state.revision().0, age: self.age }
    }
}

/// The headers that describe the state of a reply.
pub(super) struct StateHeaders {
    revision: u64,
    age: Option<Duration>,
}

impl StateHeaders {
    /// Adds the headers to a reply. A handler that read a newer state has already set the revision.
    pub(super) fn add(&self, headers: &mut HeaderMap) {
        headers.entry(REVISION).or_insert_with(|| HeaderValue::from(self.revision));
        if let Some(age) = self.age {
            let millis = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
            headers.insert(STALE_AGE, HeaderValue::from(millis));
        }
    }
}

impl FromRequestParts<App> for StateView {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self> {
        parts.extensions.get::<Self>().cloned().ok_or_else(|| ApiError::internal("the route has no view of the state"))
    }
}

/// The query string.
pub(super) struct Query(pub(super) String);

impl FromRequestParts<App> for Query {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &App) -> Result<Self> {
        Ok(Self(parts.uri.query().unwrap_or_default().to_owned()))
    }
}
