//! `GET /overview`: one stream with the summaries of all deployments and nodes.

use std::time::Duration;

use axum::extract::State as Shared;
use axum::response::Response;
use ring_api::model;
use ring_state::State;
use ring_support::threads::compute;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::sse::{self, EventSource, StreamItem};
use super::stream_auth::StreamAuthorization;
use crate::auth::{Caller, Verb};
use crate::error::Result;
use crate::{App, view};

/// Shortest time between two events.
const INTERVAL: Duration = Duration::from_millis(250);
/// Without leader contact for this time, the stream ends. A normal election is shorter.
const MAX_CONTACT_AGE: Duration = Duration::from_secs(5);

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(follow_overview)]
}

/// Streams the visible deployments and nodes as server-sent events with the name `update`. The first event is complete, and later
/// ones contain the changes. The stream ends after 5 seconds without leader contact.
#[utoipa::path(get, path = "/overview", tag = "deployments",
    responses((status = 200, body = model::OverviewUpdate, content_type = "text/event-stream")))]
async fn follow_overview(Shared(app): Shared<App>, caller: Caller) -> Result<Response> {
    let authorization = StreamAuthorization::new(&app, &caller, Verb::Read)?;
    let stop = app.stop.clone();
    Ok(sse::respond(OverviewFollower { app, caller, sent: None }, authorization, stop))
}

/// Computes an event only when the connection accepts one. So a slow client has no queue, and receives combined changes.
struct OverviewFollower {
    app: App,
    caller: Caller,
    /// The state that the client has.
    sent: Option<State>,
}

impl EventSource for OverviewFollower {
    const KEEP_ALIVE: Duration = Duration::from_secs(2);

    async fn next(&mut self) -> StreamItem {
        loop {
            if self.sent.is_some() {
                tokio::time::sleep(INTERVAL).await;
            }
            if self.app.heartbeats.leader_contact_age() > MAX_CONTACT_AGE {
                return StreamItem::Stop;
            }
            let state = self.app.store.local_state();
            if self.sent.as_ref().is_some_and(|sent| sent.revision() == state.revision()) {
                continue;
            }
            let (sent, caller) = (self.sent.replace(state.clone()), self.caller.clone());
            // Thousands of rows take long, so they must not block an async thread.
            let encode = move || view::overview(&state, sent.as_ref(), &caller).map(|one| StreamItem::named("update", &one));
            if let Some(item) = compute(encode).await.unwrap_or(Some(StreamItem::Stop)) {
                return item;
            }
        }
    }
}
