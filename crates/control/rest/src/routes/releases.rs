//! Requests that read the history of releases.

mod history;
mod promote;
mod restore;
mod restored;

use std::cmp::Reverse;

use ring_api::{model, query};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use self::history::{History, Number};
use super::namespaced::namespace_filter;
use crate::auth::Caller;
use crate::body::Json;
use crate::error::Result;
use crate::state_view::{Query, StateView};
use crate::{App, view};

/// The routes of this file and its modules, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    let reads = [routes!(list_releases), routes!(get_release), routes!(diff_releases)];
    reads.into_iter().chain(restore::routes()).chain(promote::routes()).collect()
}

/// Lists the kept releases of the visible namespaces, from the newest to the oldest.
#[utoipa::path(get, path = "/releases", tag = "releases",
    params(("namespace[]" = Option<Vec<String>>, Query), ("name" = Option<String>, Query)),
    responses((status = 200, body = Vec<model::Release>)))]
async fn list_releases(caller: Caller, view: StateView, Query(query): Query) -> Json<Vec<model::Release>> {
    let (is_visible, name) = (namespace_filter(caller, &query), query::value(&query, "name"));
    let visible = view.state.releases().filter(|release| is_visible(&release.namespace));
    let mut found: Vec<_> = visible.filter(|release| name.as_deref().is_none_or(|name| name == release.name.as_str())).collect();
    found.sort_by_key(|release| Reverse((release.created_at, release.number)));
    Json(found.into_iter().map(|release| view::release(release)).collect())
}

/// One release with its manifest. The configs need `configs:read`.
#[utoipa::path(get, path = "/releases/{namespace}/{name}/{number}", tag = "releases",
    params(("namespace" = String, Path), ("name" = String, Path), ("number" = u64, Path)),
    responses((status = 200, body = model::ReleaseDetails)))]
async fn get_release(
    caller: Caller,
    view: StateView,
    history: History,
    Number(number): Number,
) -> Result<Json<model::ReleaseDetails>> {
    let release = history.numbered(&view.state, number)?;
    Ok(Json(view::release_details(&view.state, release, &caller)))
}

/// Compares two releases. The contents of configs need `configs:read`.
#[utoipa::path(get, path = "/releases/{namespace}/{name}/diff", tag = "releases",
    params(("namespace" = String, Path), ("name" = String, Path),
        ("from" = Option<u64>, Query, description = "Default: the kept release before `to`. With 0, all objects are new"),
        ("to" = Option<u64>, Query, description = "Default: the newest release")),
    responses((status = 200, body = model::ReleaseDiff)))]
async fn diff_releases(
    caller: Caller,
    view: StateView,
    history: History,
    Query(query): Query,
) -> Result<Json<model::ReleaseDiff>> {
    let state = &view.state;
    let (from, to) = (query::parse_query_value(&query, "from")?, query::parse_query_value(&query, "to")?);
    let to = to.map_or_else(|| history.newest(state), |number| history.numbered(state, number))?;
    let from = match from {
        None => state.releases_named(&history.namespace, &history.name).rfind(|one| one.number < to.number).map(AsRef::as_ref),
        Some(0) => None,
        Some(number) => Some(history.numbered(state, number)?),
    };
    Ok(Json(view::release_changes::release_diff(state, from, to, &caller)))
}
