//! Requests that list and repeat the indexes of parallel jobs.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::parse_query_value;
use ring_state::{Command, Deployment, IndexProgress, State};
use ring_types::{DeploymentId, IndexStatus};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::restart_rollback::replace;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_indexes), routes!(rerun_failed_indexes)]
}

/// The progress of a job. Fails if the deployment has no indexes.
pub(super) fn find_progress<'s>(state: &'s State, job: &Deployment) -> Result<&'s IndexProgress> {
    state.index_progress(job.id).ok_or_else(|| {
        let name = format!("{}/{}", job.spec.namespace, job.spec.name);
        let next = if job.spec.is_template() { "select one of its runs" } else { "select a job with the field completions" };
        ApiError::new(ErrorCode::ObjectState, format!("deployment '{name}' has no indexes: {next}"))
    })
}

/// Lists the indexes of a parallel job, in ascending order.
#[utoipa::path(get, path = "/deployments/{id}/indexes", tag = "deployments",
    params(("id" = String, Path), ("status" = Option<String>, Query, description = "pending, active, completed or failed")),
    responses((status = 200, body = Vec<model::JobIndex>), (status = 409, body = ring_api::problem::Problem)))]
async fn list_indexes(
    caller: Caller,
    view: StateView,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Json<Vec<model::JobIndex>>> {
    let filter: Option<IndexStatus> = parse_query_value(&query, "status")?;
    let job = find(&view.state, &caller, id)?;
    let all = (0..).zip(find_progress(&view.state, &job)?.statuses());
    let matching = all.filter(|(_, status)| filter.is_none_or(|filter| filter == **status));
    Ok(Json(matching.map(|(index, status)| view::index(&view.state, &job, index, *status)).collect()))
}

/// Replaces a failed parallel job by one that omits the completed indexes.
#[utoipa::path(post, path = "/deployments/{id}/rerun-failed", tag = "deployments",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::ApplyReply)))]
async fn rerun_failed_indexes(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<model::ApplyReply>> {
    replace(&app, &caller, request, id, Command::RerunFailed).await
}
