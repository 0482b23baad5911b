//! Requests that list, run, suspend and resume scheduled jobs.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, ObjectReply};
use ring_api::query;
use ring_state::{Command, Deployment, RunSchedule, State};
use ring_types::{DeploymentId, EnvValue, Specification};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::deployments::{check_access, find};
use super::restart_rollback::commit_deployments;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![
        routes!(list_schedules),
        routes!(get_schedule),
        routes!(run_schedule),
        routes!(suspend_schedule),
        routes!(resume_schedule),
    ]
}

fn find_schedule(state: &State, caller: &Caller, id: DeploymentId) -> Result<model::Schedule> {
    let job = find(state, caller, id)?;
    view::schedule(state, &job)
        .ok_or_else(|| ApiError::new(ErrorCode::DeploymentNotFound, format!("scheduled job '{id}' not found")))
}

/// Lists the visible scheduled jobs with their runs, by namespace and name.
#[utoipa::path(get, path = "/schedules", tag = "schedules", params(("namespace[]" = Option<Vec<String>>, Query)),
    responses((status = 200, body = Vec<model::Schedule>)))]
async fn list_schedules(caller: Caller, view: StateView, Query(query): Query) -> Json<Vec<model::Schedule>> {
    let namespaces = query::namespaces(&query);
    let mut found: Vec<_> = view
        .state
        .deployments()
        .filter(|job| caller.may_access_namespace(&job.spec.namespace))
        .filter(|job| namespaces.is_empty() || namespaces.iter().any(|name| name == job.spec.namespace.as_str()))
        .filter_map(|job| view::schedule(&view.state, job))
        .collect();
    found.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    Json(found)
}

/// One scheduled job with its runs.
#[utoipa::path(get, path = "/schedules/{id}", tag = "schedules", params(("id" = String, Path)),
    responses((status = 200, body = model::Schedule)))]
async fn get_schedule(caller: Caller, view: StateView, Id(id): Id<DeploymentId>) -> Result<Json<model::Schedule>> {
    find_schedule(&view.state, &caller, id).map(Json)
}

/// Starts a manual run, even if the schedule is suspended. `overlap` applies to it. The reply has one job for each step.
#[utoipa::path(post, path = "/schedules/{id}/run", tag = "schedules", request_body = model::StartRun,
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::ApplyReply)))]
async fn run_schedule(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
    view: StateView,
    Body(body): Body<model::StartRun>,
) -> Result<Json<model::ApplyReply>> {
    let job = find(&view.state, &caller, id)?;
    check_run(&job, &body)?;
    view.state.steps_of(&job).into_iter().try_for_each(|step| check_run(step, &body))?;
    let run = RunSchedule { id, run: DeploymentId(request.derive_id("run").0), environment: body.environment };
    commit_deployments(&app, &caller, &request, Command::RunSchedule(run)).await
}

/// Checks the job with the additional variables like a manifest.
fn check_run(job: &Deployment, run: &model::StartRun) -> Result<()> {
    let mut spec = Specification::clone(&job.spec);
    spec.environment.extend(run.environment.iter().map(|(key, value)| (key.clone(), EnvValue::Plain(value.clone()))));
    let violations = ring_types::check(&spec);
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}

/// Suspends a schedule. Existing runs continue.
#[utoipa::path(post, path = "/schedules/{id}/suspend", tag = "schedules",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::Schedule)))]
async fn suspend_schedule(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<ObjectReply<model::Schedule>>> {
    set_suspended(&app, &caller, &request, id, true).await
}

/// Resumes a schedule. Times during the suspension start no run.
#[utoipa::path(post, path = "/schedules/{id}/resume", tag = "schedules",
    params(("id" = String, Path), ("idempotency-key" = Option<String>, Header)),
    responses((status = 200, body = model::Schedule)))]
async fn resume_schedule(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Id(id): Id<DeploymentId>,
) -> Result<Json<ObjectReply<model::Schedule>>> {
    set_suspended(&app, &caller, &request, id, false).await
}

async fn set_suspended(
    app: &App,
    caller: &Caller,
    request: &RequestContext,
    id: DeploymentId,
    suspended: bool,
) -> Result<Json<ObjectReply<model::Schedule>>> {
    check_access(app, caller, id).await?;
    let (done, state) = app.commit_and_read(request, Command::SuspendSchedule { id, suspended }).await?;
    Ok(Json(ObjectReply { object: find_schedule(&state, caller, id)?, revision: done.revision.0 }))
}
