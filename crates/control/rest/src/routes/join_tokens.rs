//! Join tokens for nodes and control nodes.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateJoinToken, JoinRole, ObjectReply, RevisionReply};
use ring_api::query;
use ring_dispatcher::control_addresses;
use ring_state::{Command, JoinToken, State};
use ring_types::{JoinTokenId, NodeId, Rule};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::{Query, StateView};
use crate::{App, clock, view};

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
///
/// With `replace`, the token admits one host as the existing or removed node with this name or id. That host gets the instances of
/// the node and their secrets, so this needs an administrator too.
#[utoipa::path(post, path = "/cluster/tokens", tag = "cluster", request_body = CreateJoinToken,
    params(("replace" = Option<String>, Query)),
    responses((status = 200, body = model::JoinToken)))]
async fn create_join_token(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Query(query): Query,
    Body(body): Body<CreateJoinToken>,
) -> Result<Json<ObjectReply<model::JoinToken>>> {
    if body.role == JoinRole::Control {
        caller.require_administrator("admit control nodes")?;
    }
    if body.uses == Some(0) {
        return Err(ApiError::violation("uses", "join_token.uses", Rule::Zero, "uses must be at least 1"));
    }
    let replace = query::value(&query, "replace");
    if replace.is_some() {
        caller.require_administrator("replace nodes")?;
        if body.uses.is_some_and(|uses| uses > 1) {
            return Err(ApiError::violation(
                "uses",
                "join_token.uses",
                Rule::Invalid,
                "only one host can replace a node; remove uses",
            ));
        }
    }
    let replaces = replace.as_deref().map(|node| replaced_node(&view.state, node)).transpose()?;
    let text = app.certificate_issuer.create_join_token(&view.state, view::join_role_of(body.role), request.0)?;
    let command =
        Command::CreateJoinToken(JoinToken { replaces, ..text.record(replaces.map(|_| 1).or(body.uses), body.expires_in) });
    let (done, state) = app.commit_and_read(&request, command).await?;
    let created = state.join_token(text.id).ok_or_else(|| ApiError::not_found(ErrorCode::JoinTokenNotFound, text.id))?;
    let option = replace.map_or_default(|node| format!(" --replace {node}"));
    let object = model::JoinToken {
        join_command: Some(text.join_command(&control_addresses(&state)) + &option),
        token: Some(text.to_string()),
        ..view::join_token(created)
    };
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

/// Finds the node for a token with `replace`.
fn replaced_node(state: &State, reference: &str) -> Result<NodeId> {
    let node = state.find_replaceable_node(reference).ok_or_else(|| {
        let hint = "`ring nodes` shows all nodes; `ring volume list` shows the ids of removed nodes with volumes";
        ApiError::not_found(ErrorCode::NodeNotFound, reference).hint(hint)
    })?;
    state.check_replacement(node, None).map_err(|refusal| ApiError::new(ErrorCode::ObjectConflict, refusal.to_string()))?;
    Ok(node)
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
