//! `POST /deployments/{id}/scale`: changes the replicas of a worker without its manifest.

use axum::extract::State as Shared;
use ring_api::model::{self, ObjectReply};
use ring_state::{Command, State};
use ring_types::{DeploymentId, Kind, Specification};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::find;
use super::feasibility::too_few_nodes;
use super::volumes::new_volumes;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(scale_deployment)]
}

/// Changes the number of instances of a worker without autoscaling, and replaces none. The id must be its current version.
#[utoipa::path(post, path = "/deployments/{id}/scale", tag = "deployments", request_body = model::ScaleDeployment,
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::Deployment)))]
async fn scale_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    Body(body): Body<model::ScaleDeployment>,
) -> Result<Json<ObjectReply<model::Deployment>>> {
    let (state, replicas) = (app.store.read().await?, body.replicas);
    let spec = find(&state, &caller, id)?.spec.clone();
    let mut warnings = model::Warnings::default();
    // The commit rejects jobs, autoscaling and `replicas: all`, and returns the first result of a repeated request.
    if spec.kind == Kind::Worker && spec.autoscale.is_none() && !spec.every_node && state.past_request(request.0).is_none() {
        let wanted = Specification { replicas, ..Specification::clone(&spec) };
        check(&state, &wanted)?;
        let found = new_volumes::check(&app, &caller, &state, &wanted).await;
        request.check(&state, &found.consequences)?;
        warnings = found.warnings;
    }
    let (done, state) = app.commit_and_read(&request, Command::ScaleDeployment { id, replicas }).await?;
    let scaled = find(&state, &caller, id)?;
    let mut object = view::deployment_with_manifest(&state, &scaled, view::Private::Hidden);
    object.warnings.extend(warnings);
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

/// Applies the rules for manifests.
fn check(state: &State, spec: &Specification) -> Result<()> {
    let mut violations = ring_types::check(spec);
    violations.extend(too_few_nodes(spec, state, "replicas".to_owned()));
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}
