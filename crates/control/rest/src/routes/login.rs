//! Login and logout.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, State as Shared};
use ring_api::errors::ErrorCode;
use ring_api::model::{LoginReply, LoginRequest, RevisionReply};
use ring_ca::ids;
use ring_state::{Account, ApiToken, AuditContext, Command, State};
use ring_types::{Name, Revision, Timestamp, TokenId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use crate::auth::{Caller, SESSION_LIFE, hash_of, new_session_token};
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::rejection_metrics::Limit;
use crate::{App, clock, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(login), routes!(logout)]
}

/// Creates a login session. Only this reply contains its token.
#[utoipa::path(post, path = "/login", tag = "access", request_body = LoginRequest,
    responses((status = 200, body = LoginReply), (status = 401, body = ring_api::problem::Problem),
        (status = 429, body = ring_api::problem::Problem)))]
async fn login(
    Shared(app): Shared<App>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: RequestContext,
    Body(body): Body<LoginRequest>,
) -> Result<Json<LoginReply>> {
    log_in(&app, from, &request, body).await.map(Json)
}

/// Checks a password within the login limits, and creates a login session.
pub(super) async fn log_in(app: &App, from: SocketAddr, request: &RequestContext, body: LoginRequest) -> Result<LoginReply> {
    // A login without a leader checks no password, so it must not count.
    let state = app.store.read().await?;
    let user = find(&state, &body.username);
    let hash = user.as_ref().map(|u| u.password_hash.clone());
    let right = check_password(app, from, &body.username, hash, body.password).await?;
    // Unknown user names are not recorded, because people sometimes type their password there.
    let known = user.as_ref().map_or_default(|user| user.username.to_string());
    let user = user.filter(|_| right).ok_or_else(|| wrong_login(known))?;
    let note = AuditContext { user: user.username.to_string(), user_id: Some(user.id), ..AuditContext::clone(&request.1) };
    create_session(app, &user, note).await
}

/// Verifies a password within the login limits. `hash` is None for an unknown user.
pub(super) async fn check_password(
    app: &App,
    from: SocketAddr,
    username: &str,
    hash: Option<String>,
    password: String,
) -> Result<bool> {
    let (attempt, app) = (app.login_limiter().attempt(username, from.ip()).await.map_err(too_many)?, app.clone());
    // The task outlives a caller that gives up, whose correct password would otherwise count as wrong.
    let check = tokio::spawn(async move {
        let right = app.passwords().verify(hash, password).await?;
        if right {
            attempt.refund();
        }
        Ok(right)
    });
    check.await.map_err(ApiError::internal)?
}

fn wrong_login(user: String) -> ApiError {
    ApiError::new(ErrorCode::WrongLogin, "wrong username or password").with_login_user(user)
}

pub(super) fn too_many(after: u64) -> ApiError {
    ApiError::too_many(Limit::Login, format!("too many failed logins; try again in {after}s"), after)
}

fn find(state: &State, username: &str) -> Option<std::sync::Arc<Account>> {
    Name::new(username).ok().and_then(|name| state.user_named(&name).cloned())
}

async fn create_session(app: &App, user: &Account, note: AuditContext) -> Result<LoginReply> {
    let clear = new_session_token();
    let expires_at = Some(clock::now() + SESSION_LIFE);
    let request = ids::random_request_id();
    let token = ApiToken {
        id: TokenId(ids::derive(request, "session")),
        user: user.id,
        name: String::new(),
        hash: hash_of(&clear),
        scopes: Vec::new(),
        namespaces: Vec::new(),
        created_at: Timestamp(0),
        expires_at,
        last_used_at: None,
        identity: None,
        version: Revision(0),
    };
    let note = AuditContext { token: Some(token.id), ..note };
    let (id, request) = (token.id, RequestContext::new(request, Arc::new(note)));
    let (_, state) = app.commit_and_read(&request, Command::CreateToken(token)).await?;
    // A new password ends only the sessions before it in the log. This one is harmless as long as its token stays here.
    if state.user(user.id).is_none_or(|now| now.password_hash != user.password_hash) {
        if state.token(id).is_some() {
            let revocation = RequestContext::new(request.derive_id("revocation"), request.1);
            app.commit(&revocation, Command::RevokeTokens { ids: vec![id] }).await?;
        }
        return Err(wrong_login(user.username.to_string()));
    }
    Ok(LoginReply { token: clear, expires_at, user: view::account(user) })
}

/// Revokes the token of the request.
#[utoipa::path(post, path = "/logout", tag = "access", responses((status = 200, body = RevisionReply)))]
async fn logout(Shared(app): Shared<App>, caller: Caller, request: RequestContext) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, Command::RevokeTokens { ids: vec![caller.token.id] }).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}
