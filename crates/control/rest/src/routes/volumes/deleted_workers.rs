//! The data that deleted workers have left.

use axum::extract::State as Shared;
use ring_api::model::{DeletedWorker, RevisionReply};
use ring_api::problem::Problem;
use ring_state::{Command, Precedent};
use ring_types::{ConsequenceKind, Specification};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::lookup::VolumeName;
use crate::App;
use crate::auth::Caller;
use crate::body::Json;
use crate::commit::RequestContext;
use crate::error::Result;
use crate::routes::namespaced::namespace_filter;
use crate::state_view::{Query, StateView};

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_deleted_workers), routes!(delete_anonymous_volumes)]
}

/// Lists the visible deleted workers whose volumes still have their data.
#[utoipa::path(get, path = "/deleted-workers", tag = "volumes", params(("namespace" = Option<String>, Query)),
    responses((status = 200, body = Vec<DeletedWorker>)))]
async fn list_deleted_workers(caller: Caller, view: StateView, Query(query): Query) -> Json<Vec<DeletedWorker>> {
    let is_visible = namespace_filter(caller, &query);
    let describe = |(row, outline): (&Precedent, &Specification)| DeletedWorker {
        namespace: row.namespace.to_string(),
        name: row.name.to_string(),
        release: row.release.as_ref().map(ToString::to_string),
        image: outline.image.clone(),
        variables: outline.environment.keys().cloned().collect(),
        data: view.state.left_destinations(outline).into_iter().collect(),
    };
    let visible = view.state.deleted_workers().filter(|(row, _)| is_visible(&row.namespace));
    Json(visible.map(describe).filter(|worker| !worker.data.is_empty()).collect())
}

/// Deletes the anonymous volumes of a deleted worker for good. Until then, a new worker with its name continues with them.
#[utoipa::path(delete, path = "/anonymous-volumes/{namespace}/{name}", tag = "volumes",
    params(("namespace" = String, Path), ("name" = String, Path)),
    responses((status = 200, body = RevisionReply), (status = 404, body = Problem), (status = 409, body = Problem)))]
async fn delete_anonymous_volumes(
    Shared(app): Shared<App>,
    request: RequestContext,
    VolumeName(namespace, name): VolumeName,
) -> Result<Json<RevisionReply>> {
    let request = request.accepting(ConsequenceKind::DataDeleted);
    let done = app.commit(&request, Command::DeleteAnonymousVolumes { namespace, name }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
