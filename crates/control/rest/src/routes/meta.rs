//! Health checks, metrics and the OpenAPI document.

use axum::extract::State as Shared;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ring_api::errors::{self, ErrorCode};
use ring_api::model::Health;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::body::{Id, Json};
use crate::error::{ApiError, Result};
use crate::{App, metrics, openapi as description};

fn health(app: &App, status: &str) -> Json<Health> {
    let version = env!("CARGO_PKG_VERSION").to_owned();
    Json(Health { status: status.to_owned(), node: app.name.clone(), version })
}

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(get_health), routes!(get_readiness), routes!(get_metrics), routes!(get_error_code), routes!(get_openapi)]
}

/// Checks that the process responds.
#[utoipa::path(get, path = "/healthz", tag = "meta", responses((status = 200, body = Health)), security(()))]
async fn get_health(Shared(app): Shared<App>) -> Json<Health> {
    health(&app, "ok")
}

/// Checks that the control node can serve requests, and has contact with a leader.
#[utoipa::path(get, path = "/readyz", tag = "meta", responses((status = 200, body = Health), (status = 503, body = Health)), security(()))]
async fn get_readiness(Shared(app): Shared<App>) -> Response {
    let leader = app.store.leadership().borrow().leader.is_some();
    if !leader {
        (StatusCode::SERVICE_UNAVAILABLE, health(&app, "no leader")).into_response()
    } else if app.heartbeats.lost_leader() {
        (StatusCode::SERVICE_UNAVAILABLE, health(&app, "no contact with the leader")).into_response()
    } else if app.store.local_state().meta().is_none() {
        (StatusCode::SERVICE_UNAVAILABLE, health(&app, "catching up")).into_response()
    } else {
        health(&app, "ok").into_response()
    }
}

/// Metrics of the control node in the text format of Prometheus.
///
/// A token with `deployments:read` adds the ingress nodes, and the deployments, routes and certificates of its namespaces.
/// A token with `nodes:read` adds the nodes and their tunnels.
#[utoipa::path(get, path = "/metrics", tag = "meta", responses((status = 200, body = String)), security(()))]
async fn get_metrics(Shared(app): Shared<App>, headers: HeaderMap) -> Result<impl IntoResponse> {
    let text = metrics::scrape(&app, &headers).await?;
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text))
}

/// Meaning and solution of an error code. The field `type` of an error links here.
#[utoipa::path(get, path = "/errors/{code}", tag = "meta", params(("code" = String, Path)),
    responses((status = 200, body = String), (status = 404, body = ring_api::problem::Problem)), security(()))]
async fn get_error_code(Id(code): Id<String>) -> Result<impl IntoResponse> {
    let entry =
        errors::entry(&code).ok_or_else(|| ApiError::new(ErrorCode::ObjectNotFound, format!("unknown error code '{code}'")))?;
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], entry))
}

/// The OpenAPI document.
#[utoipa::path(get, path = "/openapi.json", tag = "meta", responses((status = 200, body = Object)), security(()))]
async fn get_openapi() -> impl IntoResponse {
    axum::Json(description::document())
}
