//! `POST /deployments/{id}/stop` and `/start`: stop a deployment without deleting it, and start it again.

use axum::extract::State as Shared;
use ring_api::model::{self, ApplyReply};
use ring_api::query;
use ring_state::Command;
use ring_types::{ConsequenceKind, DeploymentId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::{check_access, find};
use super::restart_rollback::commit_deployments;
use super::volumes::warnings;
use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::Result;
use crate::state_view::Query;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(stop_deployment), routes!(start_deployment)]
}

/// Stops all instances of a worker, or cancels a job. The deployment keeps its specification, data and output.
///
/// The reply comes before the instances have ended. Its outcome is `scaled`, or `unchanged` if there was nothing to stop. A
/// stopped worker has the status `pending` with the reason `stopped`. A cancelled job fails with the reason `cancelled`.
#[utoipa::path(post, path = "/deployments/{id}/stop", tag = "deployments",
    params(("id" = String, Path),
        ("slot" = Option<u32>, Query, description = "Only this slot of a worker, until its start or the next version"),
        ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyReply), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem)))]
async fn stop_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Json<ApplyReply>> {
    let command = query::slot(&query)?.map_or(Command::StopDeployment { id }, |slot| Command::StopSlot { id, slot });
    check_access(&app, &caller, id).await?;
    commit_deployments(&app, &caller, &request, command).await
}

/// Starts a stopped worker, or its stopped slots. With `empty`, slots of a worker or job that wait for their data start without it.
///
/// The outcome is `scaled`, or `unchanged` if there was nothing to start. The consequences name the data that it lacks.
#[utoipa::path(post, path = "/deployments/{id}/start", tag = "deployments", request_body = model::StartDeployment,
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = ApplyReply), (status = 404, body = ring_api::problem::Problem),
        (status = 409, body = ring_api::problem::Problem)))]
async fn start_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Body(body): Body<model::StartDeployment>,
) -> Result<Json<ApplyReply>> {
    let state = app.store.read().await?;
    let deployment = find(&state, &caller, id)?;
    let (missing, intact) =
        if body.empty { warnings::find_data(&app, &state, &deployment, body.slot).await? } else { Default::default() };
    let command = Command::StartDeployment { id, empty: body.empty, slot: body.slot, missing, intact };
    let request = if body.empty { request.accepting(ConsequenceKind::StartsEmpty) } else { request };
    commit_deployments(&app, &caller, &request, command).await
}
