//! The anonymous volumes that a deleted worker has left.

use axum::extract::State as Shared;
use ring_api::model::RevisionReply;
use ring_api::problem::Problem;
use ring_state::Command;
use ring_types::ConsequenceKind;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::lookup::VolumeName;
use crate::App;
use crate::body::Json;
use crate::commit::RequestContext;
use crate::error::Result;

pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(delete_anonymous_volumes)]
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
