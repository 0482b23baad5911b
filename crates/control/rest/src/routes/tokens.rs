//! Requests for API tokens.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateToken, ObjectReply, RevisionReply};
use ring_ca::ids;
use ring_state::{ApiToken, Command, Role, State, TokenRotation};
use ring_types::{Revision, Rule, Timestamp, TokenId, Violation};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::{Caller, derive_api_token, hash_of, scopes};
use crate::body::{Body, Id, Json};
use crate::commit::{self, RequestContext};
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, clock, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_tokens, create_token), routes!(get_token, revoke_token), routes!(rotate_token)]
}

/// Lists the API tokens of the caller. An administrator sees the tokens of all users.
#[utoipa::path(get, path = "/tokens", tag = "tokens", responses((status = 200, body = Vec<model::Token>)))]
async fn list_tokens(caller: Caller, view: StateView) -> Json<Vec<model::Token>> {
    let mut tokens: Vec<_> =
        view.state.tokens().filter(|token| is_visible(token, &caller)).map(|t| view::token(&view.state, t)).collect();
    tokens.sort_by(|a, b| (a.created_at, &a.name).cmp(&(b.created_at, &b.name)));
    Json(tokens)
}

/// Whether the API shows a token. Login sessions have no name and are hidden.
fn is_visible(token: &ApiToken, caller: &Caller) -> bool {
    !token.name.is_empty() && (caller.user.role == Role::Admin || token.user == caller.user.id)
}

/// One API token, without its secret.
#[utoipa::path(get, path = "/tokens/{id}", tag = "tokens", params(("id" = String, Path)), responses((status = 200, body = model::Token)))]
async fn get_token(caller: Caller, view: StateView, Id(id): Id<TokenId>) -> Result<Json<model::Token>> {
    let found = view.state.token(id).filter(|token| is_visible(token, &caller));
    found.map(|t| Json(view::token(&view.state, t))).ok_or_else(|| ApiError::not_found(ErrorCode::TokenNotFound, id))
}

/// Creates an API token. Only this reply contains its secret.
#[utoipa::path(post, path = "/tokens", tag = "tokens", request_body = CreateToken,
    responses((status = 200, body = model::Token), (status = 422, body = ring_api::problem::Problem)))]
async fn create_token(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<CreateToken>,
) -> Result<Json<ObjectReply<model::Token>>> {
    check_scopes(&body.scopes)?;
    caller.require_administrator("create API tokens")?;
    let name = commit::parse_name("name", &body.name)?;
    let namespaces: Result<Vec<_>> = body.namespaces.iter().map(|n| commit::parse_name("namespaces", n)).collect();
    let clear = derive_api_token(&app.secret, request.0);
    let id = TokenId(ids::derive(request.0, "token"));
    let token = ApiToken {
        id,
        user: caller.user.id,
        name: name.to_string(),
        hash: hash_of(&clear),
        scopes: body.scopes,
        namespaces: namespaces?,
        created_at: Timestamp(0),
        expires_at: body.expires_in.map(|lifetime| clock::now() + lifetime),
        last_used_at: None,
        identity: None,
        version: Revision(0),
    };
    commit_secret(&app, &request, id, clear, Command::CreateToken(token)).await
}

/// Replaces the secret of an API token. Only this reply contains the new secret, and the old one becomes invalid immediately.
/// Name, scopes, namespaces and expiry remain.
#[utoipa::path(post, path = "/tokens/{id}/rotate", tag = "tokens", params(("id" = String, Path)),
    responses((status = 200, body = model::Token), (status = 409, body = ring_api::problem::Problem)))]
async fn rotate_token(
    Shared(app): Shared<App>,
    caller: Caller,
    view: StateView,
    request: RequestContext,
    Id(id): Id<TokenId>,
) -> Result<Json<ObjectReply<model::Token>>> {
    caller.require_administrator("rotate API tokens")?;
    check_exists(&app, &view.state, &request, id).await?;
    let clear = derive_api_token(&app.secret, request.0);
    commit_secret(&app, &request, id, clear.clone(), Command::RotateToken(TokenRotation { id, hash: hash_of(&clear) })).await
}

/// Commits a new secret and returns it.
async fn commit_secret(
    app: &App,
    request: &RequestContext,
    id: TokenId,
    clear: String,
    command: Command,
) -> Result<Json<ObjectReply<model::Token>>> {
    let (done, state) = app.commit_and_read(request, command).await?;
    let created = state.token(id).ok_or_else(|| ApiError::not_found(ErrorCode::TokenNotFound, id))?;
    let object = model::Token { token: Some(clear), ..view::token(&state, created) };
    Ok(Json(ObjectReply { object, revision: done.revision.0 }))
}

/// Fails if the token does not exist. A repeated request can find it already deleted, and must get its first reply again.
async fn check_exists(app: &App, state: &State, request: &RequestContext, id: TokenId) -> Result<()> {
    let repeated = state.past_request(request.0).is_some();
    if !repeated && state.token(id).is_none() && app.store.read().await?.token(id).is_none() {
        return Err(ApiError::not_found(ErrorCode::TokenNotFound, id));
    }
    Ok(())
}

/// Fails for unknown scopes and for an empty list. A stored token without scopes has all permissions, so `admin` must be
/// explicit.
pub(super) fn check_scopes(requested: &[String]) -> Result<()> {
    let known = scopes();
    let mut violations: Vec<_> = requested
        .iter()
        .enumerate()
        .filter(|(_, scope)| !known.contains(scope))
        .map(|(i, scope)| {
            let message = format!("unknown scope '{scope}'; use one of {}", known.join(", "));
            Violation::new(format!("scopes[{i}]"), "token.scopes", Rule::Unknown, message)
        })
        .collect();
    if requested.is_empty() {
        violations.push(Violation::new("scopes", "token.scopes", Rule::Required, "a token needs at least one scope"));
    }
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}

/// Revokes an API token immediately.
#[utoipa::path(delete, path = "/tokens/{id}", tag = "tokens", params(("id" = String, Path)), responses((status = 200, body = RevisionReply)))]
async fn revoke_token(
    Shared(app): Shared<App>,
    view: StateView,
    request: RequestContext,
    Id(id): Id<TokenId>,
) -> Result<Json<RevisionReply>> {
    check_exists(&app, &view.state, &request, id).await?;
    let done = app.commit(&request, Command::RevokeTokens { ids: vec![id] }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
