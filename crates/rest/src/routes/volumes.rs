//! Requests for volumes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateVolume, ObjectReply, RevisionReply};
use ring_api::query;
use ring_ca::ids;
use ring_dispatcher::AgentRequestError;
use ring_state::{Command, HostCommand, State, Volume};
use ring_types::{NodeId, Rule, Violation, VolumeDriver, VolumeId, is_export};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::namespaced::{self, check_create};
use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::{self, RequestContext};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::view;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_volumes, create_volume), routes!(get_volume, delete_volume)]
}

/// Lists the visible named volumes.
#[utoipa::path(get, path = "/volumes", tag = "volumes", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = Vec<model::Volume>)))]
async fn list_volumes(caller: Caller, view: StateView, Query(query): Query) -> Result<Json<Vec<model::Volume>>> {
    let found = namespaced::list(view.state.volumes(), &caller, &query);
    Ok(Json(found.into_iter().map(|v| view::volume(&view.state, v)).collect()))
}

/// One named volume.
#[utoipa::path(get, path = "/volumes/{id}", tag = "volumes", params(("id" = String, Path)),
    responses((status = 200, body = model::Volume)))]
async fn get_volume(caller: Caller, view: StateView, Id(id): Id<VolumeId>) -> Result<Json<model::Volume>> {
    let found = namespaced::find_visible(view.state.volume(id), &caller, id)?;
    Ok(Json(view::volume(&view.state, found)))
}

/// Creates a named volume. The first instance that mounts it creates its data. With `node`, a deleted volume of the same name
/// continues with its id and the data that it left there.
#[utoipa::path(post, path = "/volumes", tag = "volumes", request_body = CreateVolume,
    responses((status = 200, body = model::Volume), (status = 409, body = ring_api::problem::Problem),
        (status = 422, body = ring_api::problem::Problem)))]
async fn create_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Body(body): Body<CreateVolume>,
) -> Result<Json<ObjectReply<model::Volume>>> {
    let (namespace, name) = (commit::parse_name("namespace", &body.namespace)?, commit::parse_name("name", &body.name)?);
    check_create(&caller, &view.state, &namespace)?;
    let violations = violations(&body);
    if !violations.is_empty() {
        return Err(ApiError::invalid(violations));
    }
    if body.node.is_some() {
        // The node can still have data of a deleted namespace with the same name.
        caller.require_all_namespaces()?;
    }
    let node = body.node.as_deref().map(|requested| node(&view.state, requested)).transpose()?;
    let id = VolumeId(ids::derive(request.0, "volume"));
    let (driver, source, labels) = (body.driver, body.source, body.labels);
    let requested =
        ring_state::CreateVolume { id, namespace: namespace.clone(), name: name.clone(), driver, source, labels, node };
    let (done, state) = app.commit_and_read(&request, Command::CreateVolume(requested)).await?;
    let volume = state.volume_named(&namespace, &name).ok_or_else(|| ApiError::not_found(ErrorCode::VolumeNotFound, id))?;
    Ok(Json(ObjectReply { object: view::volume(&state, volume), revision: done.revision.0 }))
}

fn violations(body: &CreateVolume) -> Vec<Violation> {
    let mut found = Vec::new();
    match (body.driver, &body.source) {
        (VolumeDriver::Nfs, None) => {
            let message = "a volume with the driver nfs needs a source such as server:/path";
            found.push(Violation::new("source", "volume.source", Rule::Required, message));
        }
        (VolumeDriver::Nfs, Some(source)) if !is_export(source) => {
            let message = format!("'{source}' does not have the form server:/path");
            found.push(Violation::new("source", "volume.source", Rule::Invalid, message));
        }
        (VolumeDriver::Local, Some(_)) => {
            let message = "a volume with the driver local cannot have a source; remove source, or use the driver nfs";
            found.push(Violation::new("source", "volume.source", Rule::NotOfType, message));
        }
        _ => {}
    }
    if body.driver == VolumeDriver::Nfs && body.node.is_some() {
        let message = "a volume with the driver nfs cannot have a node; remove node";
        found.push(Violation::new("node", "volume.node", Rule::NotOfType, message));
    }
    found
}

fn node(state: &State, reference: &str) -> Result<NodeId> {
    let found = state.nodes().find(|node| node.name.as_str() == reference || node.id.to_string() == reference);
    let message = || format!("node '{reference}' does not exist; `ring node list` shows all nodes");
    found.map(|node| node.id).ok_or_else(|| ApiError::violation("node", "volume.node", Rule::Unknown, message()))
}

/// Deletes a named volume. Its data remains on the node, except with `delete_data`.
#[utoipa::path(delete, path = "/volumes/{id}", tag = "volumes",
    params(("id" = String, Path), ("force" = Option<bool>, Query), ("delete_data" = Option<bool>, Query)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem),
        (status = 503, body = ring_api::problem::Problem)))]
async fn delete_volume(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<VolumeId>,
    Query(query): Query,
) -> Result<Json<RevisionReply>> {
    namespaced::check_delete(view.state.volume(id), &caller, id)?;
    let force = query::flag(&query, "force")?;
    let mut command = Command::DeleteVolume { id, force };
    if query::flag(&query, "delete_data")? {
        let current = StateView::current(&app).await?.state;
        // A repeated request can find no volume, because the first attempt deleted it with its data.
        if let Some(volume) = current.volume(id) {
            delete_data(&app, &current, volume).await?;
        }
        if current.has(ring_types::Feature::NodeHosts) {
            command = Command::Host(HostCommand::DeleteEmptyVolume { id, force });
        }
    }
    let done = app.commit(&request, command).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Deletes the data of a volume on its node.
async fn delete_data(app: &App, state: &State, volume: &Volume) -> Result<()> {
    let name = format!("volume '{}/{}'", volume.namespace, volume.name);
    if volume.driver == VolumeDriver::Nfs {
        let message = format!("{name}: ring cannot delete data on a file server; remove delete_data");
        return Err(ApiError::violation("delete_data", "volume.delete_data", Rule::NotOfType, message));
    }
    if let Some(user) = state.deployments_mounting(volume).next() {
        let message =
            format!("{name}: deployment '{}' mounts the volume; delete the deployment first, then the volume", user.spec.name);
        return Err(ApiError::new(ErrorCode::ObjectConflict, message));
    }
    let Some(node) = volume.node else { return Ok(()) };
    let response = app.agents.delete_volume(node, volume).await;
    response.map_err(|error| {
        let code =
            if matches!(error, AgentRequestError::Refused(_)) { ErrorCode::ObjectConflict } else { ErrorCode::NodeUnreachable };
        let node = state.node(node).map_or_else(|| node.to_string(), |node| node.name.to_string());
        let message = format!("{name} was not deleted, because node '{node}' could not delete its data: {error}");
        ApiError::new(code, message).hint("try again when the node is ready, or keep the data and remove delete_data")
    })
}
