//! `POST /releases/{namespace}/{name}/promote`.

use axum::extract::State as Shared;
use ring_api::model::{PromoteRelease, ReleaseReply};
use ring_state::ReleaseCommand;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::history::History;
use crate::App;
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::Result;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(promote_release)]
}

/// Promotes all canaries of the newest release. If one of them is not ready, none is promoted.
#[utoipa::path(post, path = "/releases/{namespace}/{name}/promote", tag = "releases", request_body = PromoteRelease,
    params(("namespace" = String, Path), ("name" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ReleaseReply)))]
async fn promote_release(
    Shared(app): Shared<App>,
    request: RequestContext,
    history: History,
    Body(body): Body<PromoteRelease>,
) -> Result<Json<ReleaseReply>> {
    let before = app.store.local_state();
    let done = app.commit(&request, ReleaseCommand::Promote(history.target(body.if_release)).into()).await?;
    history.reply(&app, &before, done).await.map(Json)
}
