//! Requests for namespaces.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{
    self, CreateNamespace, JobRetention, NamespaceSecurity, ObjectReply, Prune, PruneReply, RevisionReply, SetJobRetention,
};
use ring_api::query;
use ring_dispatcher::Clearance;
use ring_state::{Command, Namespace, Reply, State, limits};
use ring_types::{DeploymentId, Name, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::stopping::reject_while_stopping;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::{self, RequestContext};
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_namespaces, create_namespace),
        routes!(get_namespace, delete_namespace),
        routes!(set_namespace_security),
        routes!(get_job_retention, set_job_retention),
        routes!(prune_namespace),
    ]
}

/// Lists the visible namespaces.
#[utoipa::path(get, path = "/namespaces", tag = "namespaces", responses((status = 200, body = Vec<model::Namespace>)))]
async fn list_namespaces(Shared(app): Shared<App>, caller: Caller, view: StateView) -> Json<Vec<model::Namespace>> {
    let seen = view.state.namespaces().filter(|n| caller.may_access_namespace(&n.name));
    let contents = view::NamespaceCounts::new(&view.state);
    Json(seen.map(|n| namespace_view(&app, &view.state, &contents, n)).collect())
}

/// A namespace in the form of the API, with the security level for callers who are no administrators.
fn namespace_view(app: &App, state: &State, contents: &view::NamespaceCounts<'_>, namespace: &Namespace) -> model::Namespace {
    let level = app.security.level(state, &namespace.name, Clearance::Ordinary);
    let kept = (namespace.keeps_host_access && app.security.default_level.is_none()).then_some(level);
    model::Namespace {
        security: namespace.security.or(kept),
        effective_security: Some(level),
        ..view::namespace(contents, namespace)
    }
}

/// One namespace with the number of its objects.
#[utoipa::path(get, path = "/namespaces/{name}", tag = "namespaces", params(("name" = String, Path)),
    responses((status = 200, body = model::Namespace)))]
async fn get_namespace(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    Id(name): Id<Name>,
) -> Result<Json<model::Namespace>> {
    caller.require_namespace(&name)?;
    let found = view.state.namespace(&name);
    found
        .map(|n| Json(namespace_view(&app, &view.state, &view::NamespaceCounts::new(&view.state), n)))
        .ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, &name))
}

/// Creates a namespace.
#[utoipa::path(post, path = "/namespaces", tag = "namespaces", request_body = CreateNamespace,
    responses((status = 200, body = model::Namespace), (status = 409, body = ring_api::problem::Problem)))]
async fn create_namespace(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<CreateNamespace>,
) -> Result<Json<ObjectReply<model::Namespace>>> {
    let name = commit::parse_name("name", &body.name)?;
    caller.require_namespace(&name)?;
    let (done, state) = app.commit_and_read(&request, Command::CreateNamespace { name: name.clone() }).await?;
    let created = state.namespace(&name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, &name))?;
    Ok(Json(ObjectReply {
        object: namespace_view(&app, &state, &view::NamespaceCounts::new(&state), created),
        revision: done.revision.0,
    }))
}

/// Deletes an empty namespace. Only an administrator can delete a namespace with its own security level.
#[utoipa::path(delete, path = "/namespaces/{name}", tag = "namespaces", params(("name" = String, Path)),
    responses((status = 200, body = RevisionReply), (status = 409, body = ring_api::problem::Problem)))]
async fn delete_namespace(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(name): Id<Name>,
) -> Result<Json<RevisionReply>> {
    caller.require_namespace(&name)?;
    // Otherwise a caller could delete and recreate the namespace to get the default level.
    if !caller.is_administrator() && app.store.read().await?.namespace(&name).is_some_and(|found| found.security.is_some()) {
        caller.require_administrator("delete a namespace with its own security level")?;
    }
    reject_while_stopping(&format!("namespace '{name}'"), view.state.deployments_in(&name))?;
    let done = app.commit(&request, Command::DeleteNamespace { name }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Sets the security level of a namespace, which limits the access of its instances to their hosts. Running instances continue.
/// Only an administrator can raise a level.
#[utoipa::path(put, path = "/namespaces/{name}/security", tag = "namespaces", params(("name" = String, Path)),
    request_body = NamespaceSecurity, responses((status = 200, body = model::Namespace)))]
async fn set_namespace_security(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(name): Id<Name>,
    Body(body): Body<NamespaceSecurity>,
) -> Result<Json<ObjectReply<model::Namespace>>> {
    let current = app.security.level(&app.store.read().await?, &name, Clearance::Ordinary);
    // A greater level is a stricter one.
    if body.level.or(app.security.default_level).unwrap_or(Clearance::Ordinary.level()) < current {
        caller.require_administrator("raise a security level")?;
    }
    let command = Command::SetNamespaceSecurity { name: name.clone(), security: body.level };
    let (done, state) = app.commit_and_read(&request, command).await?;
    let changed = state.namespace(&name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, &name))?;
    Ok(Json(ObjectReply {
        object: namespace_view(&app, &state, &view::NamespaceCounts::new(&state), changed),
        revision: done.revision.0,
    }))
}

/// The retention of the finished jobs of a namespace, and the numbers of jobs that it deletes and keeps.
#[utoipa::path(get, path = "/namespaces/{name}/retention", tag = "namespaces", params(("name" = String, Path)),
    responses((status = 200, body = JobRetention)))]
async fn get_job_retention(caller: Caller, view: StateView, Id(name): Id<Name>) -> Result<Json<JobRetention>> {
    caller.require_namespace(&name)?;
    retention_view(&view.state, &name).map(Json)
}

/// Sets the time after which the finished jobs of a namespace are deleted. It also applies to jobs that have already finished.
#[utoipa::path(put, path = "/namespaces/{name}/retention", tag = "namespaces", params(("name" = String, Path)),
    request_body = SetJobRetention, responses((status = 200, body = JobRetention)))]
async fn set_job_retention(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(name): Id<Name>,
    Body(body): Body<SetJobRetention>,
) -> Result<Json<ObjectReply<JobRetention>>> {
    caller.require_namespace(&name)?;
    let minimum = limits::MIN_JOB_RETENTION;
    if let Some(time) = body.finished_jobs.filter(|time| *time < minimum) {
        let message =
            format!("a retention of {time} for namespace '{name}' is too short for waiting clients: use {minimum} or more");
        return Err(ApiError::violation("finished_jobs", "finished_jobs", Rule::Invalid, message));
    }
    let command = Command::SetJobRetention { name: name.clone(), retention: body.finished_jobs };
    let (done, state) = app.commit_and_read(&request, command).await?;
    Ok(Json(ObjectReply { object: retention_view(&state, &name)?, revision: done.revision.0 }))
}

fn retention_view(state: &State, name: &Name) -> Result<JobRetention> {
    let namespace = state.namespace(name).ok_or_else(|| ApiError::not_found(ErrorCode::NamespaceNotFound, name))?;
    let mut view = JobRetention::default();
    view.finished_jobs = namespace.job_retention;
    for job in state.deployments_in(name).filter(|job| !job.deleting && job.is_finished_job()) {
        match state.kept_for(job) {
            Some(reason) => *view.kept.entry(reason.as_str().to_owned()).or_default() += 1,
            None => view.expiring += 1,
        }
    }
    Ok(view)
}

/// Deletes ended deployments without running instances. Workers that are scaled to zero remain. With `all`, deletes all
/// deployments of the namespace.
#[utoipa::path(post, path = "/namespaces/{name}/prune", tag = "namespaces", request_body = Prune,
    params(("name" = String, Path), ("dry_run" = Option<bool>, Query, description = "Return the deployments without deleting them")),
    responses((status = 200, body = PruneReply)))]
async fn prune_namespace(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(namespace): Id<Name>,
    Query(query): Query,
    Body(body): Body<Prune>,
) -> Result<Json<PruneReply>> {
    caller.require_namespace(&namespace)?;
    let before = app.store.read().await?;
    if query::flag(&query, "dry_run")? {
        return prune_preview(&before, &namespace, body.all).map(Json);
    }
    let done = app.commit(&request, Command::Prune { namespace, all: body.all }).await?;
    let after = app.wait_applied(&done).await?;
    match done.reply {
        Reply::Deleted(deleted) => {
            // A deleted deployment can already be missing in the new state, and a new one is missing in the old state.
            let found = |id: &DeploymentId| after.deployment(*id).or_else(|| before.deployment(*id));
            let names = deleted.iter().map(|id| found(id).map_or_default(|d| d.spec.name.to_string()));
            Ok(Json(PruneReply { names: names.collect(), deleted, revision: done.revision.0 }))
        }
        other => Err(ApiError::internal(format!("unexpected reply to a prune command: {other:?}"))),
    }
}

fn prune_preview(state: &State, namespace: &Name, all: bool) -> Result<PruneReply> {
    if state.namespace(namespace).is_none() {
        return Err(ApiError::not_found(ErrorCode::NamespaceNotFound, namespace));
    }
    let (deleted, names) = state.prunable(namespace, all).map(|d| (d.id, d.spec.name.to_string())).unzip();
    Ok(PruneReply { deleted, names, revision: state.revision().0 })
}
