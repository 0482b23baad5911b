//! Requests that list, read and delete deployments.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::response::Response;
use ring_api::errors::ErrorCode;
use ring_api::model;
use ring_api::query::{DeploymentQuery, flag};
use ring_dispatcher::Topic;
use ring_state::{Command, Deployment, State};
use ring_types::{DeploymentId, DeploymentStatus, Name};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::{Caller, Resource, Verb, check_security_levels};
use crate::body::{Id, Json};
use crate::commit::RequestContext;
use crate::conditional::ConditionalRead;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// Number of ended indexes of a parallel job in the brief list of its instances.
const LISTED_INDEXES: usize = 100;

/// Finds a deployment that the caller may access.
pub(super) fn find(state: &State, caller: &Caller, id: DeploymentId) -> Result<Arc<Deployment>> {
    let missing = || ApiError::not_found(ErrorCode::DeploymentNotFound, id);
    let found = state.deployment(id).ok_or_else(missing)?;
    if caller.may_access_namespace(&found.spec.namespace) {
        Ok(found.clone())
    } else {
        Err(missing().with_denied_namespace(&found.spec.namespace))
    }
}

/// Fails if the caller may not access the deployment. A repeated request can find the deployment already deleted, and must get
/// its first reply again. So a missing deployment is no error here, and the commit decides.
pub(super) async fn check_access(app: &App, caller: &Caller, id: DeploymentId) -> Result<()> {
    let state = app.store.local_state();
    match state.deployment(id) {
        Some(_) => find(&state, caller, id).map(drop),
        None if caller.token.namespaces.is_empty() => Ok(()),
        None => find(&app.store.read().await?, caller, id).map(drop),
    }
}

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_deployments), routes!(get_deployment, delete_deployment), routes!(list_instances)]
}

/// Lists the visible deployments that match all filters, oldest first.
#[utoipa::path(get, path = "/deployments", tag = "deployments",
    params(("namespace[]" = Option<Vec<String>>, Query), ("status[]" = Option<Vec<String>>, Query), ("kind" = Option<String>, Query),
        ("label" = Option<Vec<String>>, Query), ("node" = Option<String>, Query), ("name" = Option<String>, Query),
        ("If-None-Match" = Option<String>, Header), ("Prefer" = Option<String>, Header)),
    responses((status = 200, body = Vec<model::Deployment>), (status = 304)))]
async fn list_deployments(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    conditional: ConditionalRead,
    headers: axum::http::HeaderMap,
    Query(query): Query,
) -> Result<Response> {
    let filter = DeploymentQuery::parse(&query)?;
    if !headers.contains_key(ring_api::SENDS_NO_TRAFFIC) && filter.kind != Some(ring_types::Kind::Job) {
        app.removals.readers.record(filter.name.as_deref(), conditional.longest_wait());
    }
    let namespaces: Option<Vec<_>> = filter.namespaces.iter().map(|name| Name::new(name).ok().map(Topic::Namespace)).collect();
    let topics = namespaces.filter(|namespaces| !namespaces.is_empty()).unwrap_or_else(|| vec![Topic::AllDeployments]);
    let read = |state: &State, caller: &Caller| {
        let mut found: Vec<_> = state
            .deployments()
            .filter(|d| caller.may_access_namespace(&d.spec.namespace) && matches_filter(state, d, &filter))
            .collect();
        found.sort_by_key(|d| (d.created_at, d.spec.name.clone(), d.id));
        Ok(found.into_iter().map(|d| view::deployment(state, d)).collect::<Vec<_>>())
    };
    conditional.answer(&app, caller, view.state, topics, read).await
}

/// Deployments in deletion are hidden without a filter for the status, because a new one can already have the same name.
fn matches_filter(state: &State, deployment: &Deployment, filter: &DeploymentQuery) -> bool {
    let spec = &deployment.spec;
    let any = |list: &[String], name: &str| list.is_empty() || list.iter().any(|n| n == name);
    let status =
        if filter.statuses.is_empty() { !deployment.deleting } else { filter.statuses.contains(&visible_status(deployment)) };
    status
        && any(&filter.namespaces, spec.namespace.as_str())
        && filter.name.as_deref().is_none_or(|name| name == spec.name.as_str())
        && filter.kind.is_none_or(|kind| kind == spec.kind)
        && filter.labels.iter().all(|(key, value)| spec.labels.get(key) == Some(value))
        && filter.node.as_deref().is_none_or(|node| runs_on(state, deployment, node))
}

fn visible_status(deployment: &Deployment) -> DeploymentStatus {
    if deployment.deleting { DeploymentStatus::Deleted } else { deployment.status }
}

fn runs_on(state: &State, deployment: &Deployment, node: &str) -> bool {
    state
        .instances_of(deployment.id)
        .any(|i| i.node.to_string() == node || state.node(i.node).is_some_and(|n| n.name.as_str() == node))
}

/// One deployment with its instances and its complete specification.
#[utoipa::path(get, path = "/deployments/{id}", tag = "deployments",
    params(("id" = String, Path),
        ("reveal" = Option<bool>, Query, description = "Return the private values, to a caller who may change the deployment"),
        ("If-None-Match" = Option<String>, Header), ("Prefer" = Option<String>, Header)),
    responses((status = 200, body = model::Deployment), (status = 304), (status = 404, body = ring_api::problem::Problem)))]
async fn get_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    conditional: ConditionalRead,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Response> {
    let reveals = ring_api::query::flag(&query, "reveal")?;
    let read = |state: &State, caller: &Caller| {
        let found = find(state, caller, id)?;
        if !reveals {
            return Ok(view::deployment_with_manifest(state, &found, view::Private::Hidden));
        }
        caller.require(Verb::Write, Resource::Deployments)?;
        crate::commit::check_not_halted(state)?;
        check_security_levels(&app, caller, [(found.spec.name.as_str(), &*found.spec)].into_iter(), state)?;
        Ok(view::deployment_with_manifest(state, &found, view::Private::Revealed))
    };
    conditional.answer(&app, caller, view.state, vec![Topic::Deployment(id)], read).await
}

/// The instances of a deployment.
#[utoipa::path(get, path = "/deployments/{id}/instances", tag = "deployments",
    params(("id" = String, Path), ("brief" = Option<bool>, Query, description = "At most 100 ended indexes, failed ones first")),
    responses((status = 200, body = Vec<model::Instance>)))]
async fn list_instances(
    caller: Caller,
    view: StateView,
    Id(id): Id<DeploymentId>,
    Query(query): Query,
) -> Result<Json<Vec<model::Instance>>> {
    let found = find(&view.state, &caller, id)?;
    let max_ended = flag(&query, "brief")?.then_some(LISTED_INDEXES);
    Ok(Json(view::instances(&view.state, &found, max_ended)))
}

/// Deletes a deployment after its instances have stopped. Its named volumes stay, and so do the anonymous ones of a worker.
#[utoipa::path(delete, path = "/deployments/{id}", tag = "deployments", params(("id" = String, Path)),
    responses((status = 200, body = model::RevisionReply), (status = 404, body = ring_api::problem::Problem)))]
async fn delete_deployment(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<model::RevisionReply>> {
    check_access(&app, &caller, id).await?;
    let done = app.commit(&request, Command::DeleteDeployments { ids: vec![id] }).await?;
    Ok(Json(model::RevisionReply { revision: done.revision.0 }))
}
