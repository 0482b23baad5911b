//! Requests that list and promote canaries, and the rates of routes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, ApplyReply};
use ring_state::Command;
use ring_types::DeploymentId;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::check_access;
use super::namespaced::namespace_filter;
use super::restart_rollback::commit_deployments;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_canaries), routes!(promote_deployment), routes!(get_traffic)]
}

/// Lists the running updates with a canary, sorted by namespace and name. If the leader does not answer, they have no counts.
#[utoipa::path(get, path = "/canaries", tag = "releases", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = Vec<model::Canary>)))]
async fn list_canaries(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Query(query): Query,
) -> Json<Vec<model::Canary>> {
    let (state, is_visible) = (&view.state, namespace_filter(caller, &query));
    let mut children: Vec<_> = state
        .deployments()
        .filter(|one| one.is_rolling_out() && one.canary().is_some() && is_visible(&one.spec.namespace))
        .collect();
    children.sort_by_key(|child| (&child.spec.namespace, &child.spec.name));
    let needs_counts = children.iter().any(|child| child.is_canary());
    let counted = if needs_counts { app.heartbeats.cluster_traffic().await.ok() } else { None };
    let observation = |id| counted.as_ref().and_then(|counted| counted.observation(id));
    Json(children.into_iter().filter_map(|child| view::canary(state, child, observation(child.id))).collect())
}

/// Promotes a canary whose instances are ready, so that its update continues. The id is that of the new or the old version.
#[utoipa::path(post, path = "/deployments/{id}/promote", tag = "deployments",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyReply)))]
async fn promote_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<ApplyReply>> {
    check_access(&app, &caller, id).await?;
    commit_deployments(&app, &caller, &request, Command::PromoteDeployment { id }).await
}

/// The recent requests, errors and latency of each route in the visible namespaces. An election resets them.
#[utoipa::path(get, path = "/ingress/traffic", tag = "ingress", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = model::Traffic)))]
async fn get_traffic(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Query(query): Query,
) -> Result<Json<model::Traffic>> {
    let answer = app.heartbeats.cluster_traffic().await;
    let counted = answer.map_err(|error| ApiError::unavailable(ErrorCode::NoLeader, error.to_string(), &[]))?;
    Ok(Json(view::traffic(&view.state, &counted, namespace_filter(caller, &query))))
}
