//! Reads and follows the events of a deployment.

use std::collections::VecDeque;

use axum::extract::State as Shared;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use ring_api::model::{self, EventLevel};
use ring_api::query::EventQuery;
use ring_dispatcher::{Subscription, Topic};
use ring_state::State;
use ring_store::Store;
use ring_types::DeploymentId;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::sse::{self, EventSource, StreamItem};
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb};
use crate::body::{Id, Json};
use crate::error::Result;
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_deployment_events)]
}

/// Events of a deployment, oldest first. With `follow=true`, they are server-sent events, and `Last-Event-ID` continues the
/// stream.
#[utoipa::path(get, path = "/deployments/{id}/events", tag = "deployments",
    params(("id" = String, Path), ("level" = Option<String>, Query), ("limit" = Option<u32>, Query), ("follow" = Option<bool>, Query)),
    responses((status = 200, content((Vec<model::DeploymentEvent> = "application/json"), (String = "text/event-stream")))))]
async fn get_deployment_events(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    headers: HeaderMap,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Response> {
    let query = EventQuery::parse(&query)?;
    find(&view.state, &caller, id)?;
    let level = query.level.unwrap_or_default();
    if !query.follow {
        return Ok(Json(newest(&view.state, id, level, None, query.limit)).into_response());
    }
    let after = sse::last_id(&headers).and_then(|id| id.parse().ok());
    let changes = app.notifier.subscribe([Topic::Deployment(id)]);
    let state = app.store.local_state();
    let first = newest(&state, id, level, after, query.limit.filter(|_| after.is_none()));
    let deleted = state.deployment(id).is_none();
    let follower = EventFollower { store: app.store.clone(), id, level, after, changes, ready: first.into(), deleted };
    Ok(sse::respond(follower, StreamAuthorization::new(&app, &caller, Verb::Read)?, app.stop.clone()))
}

/// Events after the id `after`, oldest first. `limit` keeps only the newest events.
fn newest(
    state: &State,
    id: DeploymentId,
    level: EventLevel,
    after: Option<u64>,
    limit: Option<u32>,
) -> Vec<model::DeploymentEvent> {
    let selected = state.events(id).rev().take_while(|e| after.is_none_or(|after| e.id > after));
    let events = selected.map(|e| view::event(state, e)).filter(|e| e.level >= level);
    let mut found: Vec<_> = events.take(limit.map_or(usize::MAX, |n| n as usize)).collect();
    found.reverse();
    found
}

struct EventFollower {
    store: Store,
    id: DeploymentId,
    level: EventLevel,
    after: Option<u64>,
    changes: Subscription,
    ready: VecDeque<model::DeploymentEvent>,
    deleted: bool,
}

impl EventSource for EventFollower {
    async fn next(&mut self) -> StreamItem {
        loop {
            if let Some(event) = self.ready.pop_front() {
                self.after = self.after.max(Some(event.id));
                return StreamItem::data(event.id.to_string(), &event);
            }
            if self.deleted {
                return StreamItem::End;
            }
            if self.changes.next().await.is_none() {
                return StreamItem::Stop;
            }
            let state = self.store.local_state();
            self.deleted = state.deployment(self.id).is_none();
            self.ready = newest(&state, self.id, self.level, self.after, None).into();
        }
    }
}
