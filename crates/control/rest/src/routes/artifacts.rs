//! Requests that list and download the artifacts of jobs.

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures::StreamExt as _;
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::parse_query_value;
use ring_state::{Deployment, State};
use ring_types::DeploymentId;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use crate::App;
use crate::auth::Caller;
use crate::body::{Id, Json};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_artifacts), routes!(download_artifacts)]
}

/// Lists the artifacts of an ended job: one entry for each index, and one for a job without indexes.
#[utoipa::path(get, path = "/deployments/{id}/artifacts", tag = "deployments", params(("id" = String, Path)),
    responses((status = 200, body = Vec<model::JobArtifacts>), (status = 409, body = ring_api::problem::Problem)))]
async fn list_artifacts(caller: Caller, view: StateView, Id(id): Id<DeploymentId>) -> Result<Json<Vec<model::JobArtifacts>>> {
    let job = find(&view.state, &caller, id)?;
    check_ended(&job)?;
    Ok(Json((0..job.index_count()).map(|index| describe(&view.state, &job, index)).collect()))
}

/// Downloads the artifacts of one index as a tar archive.
#[utoipa::path(get, path = "/deployments/{id}/artifacts/archive", tag = "deployments",
    params(("id" = String, Path), ("index" = Option<u32>, Query, description = "The default is 0")),
    responses((status = 200, content((Vec<u8> = "application/x-tar"))), (status = 409, body = ring_api::problem::Problem)))]
async fn download_artifacts(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Response> {
    let index = parse_query_value(&query, "index")?.unwrap_or(0);
    let job = find(&view.state, &caller, id)?;
    check_ended(&job)?;
    let missing = || refused(&job, &format!("has no artifacts of index {index}: {}", cause(&view.state, &job, index)));
    let artifacts = view.state.artifacts_of(&job, index).ok_or_else(missing)?;
    let slot = app.caller_limiter().streams().acquire(caller.token.id)?;
    // An error closes the connection, so the client does not accept an incomplete file.
    let bytes = app.blobs.read_artifacts(artifacts).await?.inspect(move |_| {
        let _held = &slot;
    });
    Ok(([(CONTENT_TYPE, "application/x-tar")], Body::from_stream(bytes)).into_response())
}

fn refused(job: &Deployment, cause: &str) -> ApiError {
    ApiError::new(ErrorCode::ObjectState, format!("deployment '{}/{}' {cause}", job.spec.namespace, job.spec.name))
}

fn check_ended(job: &Deployment) -> Result<()> {
    match &job.spec.artifacts {
        None => Err(refused(job, "has no artifacts: name a folder in the field artifacts of a job")),
        Some(_) if job.spec.is_template() => Err(refused(job, "runs on a schedule: select one of its runs")),
        Some(_) if !job.is_finished_job() => {
            Err(refused(job, &format!("has not ended: run `ring deployment wait {}/{}`", job.spec.namespace, job.spec.name)))
        }
        Some(_) => Ok(()),
    }
}

fn describe(state: &State, job: &Deployment, index: u32) -> model::JobArtifacts {
    let archive = state.artifacts_of(job, index).and_then(|image| image.contents.layers.first()).cloned();
    model::JobArtifacts { index, message: archive.is_none().then(|| cause(state, job, index)), archive }
}

/// Why an index has no artifacts.
fn cause(state: &State, job: &Deployment, index: u32) -> String {
    let lost = state.deciding_instance(job, index).and_then(|instance| instance.lost_artifacts.clone());
    lost.unwrap_or_else(|| "no attempt has run to a known end".to_owned())
}
