//! Join tokens for nodes and control nodes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateJoinToken, JoinRole, ObjectReply, RevisionReply};
use ring_dispatcher::control_addresses;
use ring_state::Command;
use ring_types::{JoinTokenId, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::App;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::clock;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::view;

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_join_tokens, create_join_token), routes!(revoke_join_token)]
}

/// Lists the valid join tokens, without their secrets.
#[utoipa::path(get, path = "/cluster/tokens", tag = "cluster", responses((status = 200, body = Vec<model::JoinToken>)))]
async fn list_join_tokens(view: StateView) -> Json<Vec<model::JoinToken>> {
    let now = clock::now();
    let valid = view.state.join_tokens().filter(|t| !t.revoked && t.expires_at > now && t.uses_left > 0);
    let mut tokens: Vec<_> = valid.map(|t| view::join_token(t)).collect();
    tokens.sort_by_key(|t| (t.created_at, t.id));
    Json(tokens)
}

/// Creates a join token. Only this reply contains the secret and the join command. Only an administrator can admit control nodes,
/// because they can read all secrets.
#[utoipa::path(post, path = "/cluster/tokens", tag = "cluster", request_body = CreateJoinToken,
    responses((status = 200, body = model::JoinToken)))]
async fn create_join_token(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Body(body): Body<CreateJoinToken>,
) -> Result<Json<ObjectReply<model::JoinToken>>> {
    if body.role == JoinRole::Control {
        caller.require_administrator("admit control nodes")?;
    }
    if body.uses == Some(0) {
        return Err(ApiError::violation("uses", "join_token.uses", Rule::Zero, "uses must be at least 1"));
    }
    let text = app.certificate_issuer.create_join_token(&view.state, view::join_role_of(body.role), request.0)?;
    let command = Command::CreateJoinToken(text.record(body.uses, body.expires_in));
    let (done, state) = app.commit_and_read(&request, command).await?;
    let created = state.join_token(text.id).ok_or_else(|| ApiError::not_found(ErrorCode::JoinTokenNotFound, text.id))?;
    let object = model::JoinToken {
        join_command: Some(text.join_command(&control_addresses(&state))),
        token: Some(text.to_string()),
        ..view::join_token(created)
    };
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

/// Revokes a join token.
#[utoipa::path(delete, path = "/cluster/tokens/{id}", tag = "cluster", params(("id" = String, Path)),
    responses((status = 200, body = RevisionReply)))]
async fn revoke_join_token(
    Shared(app): Shared<App>,
    request: RequestContext,
    Id(id): Id<JoinTokenId>,
) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::RevokeJoinToken { id }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
