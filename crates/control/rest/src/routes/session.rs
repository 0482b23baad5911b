//! Dashboard sessions: login, description and logout.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::Extension;
use axum::extract::{ConnectInfo, State as Shared};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;
use ring_api::model::{CreateSession, LoginRequest, RevisionReply, Session};
use ring_state::{AuditContext, Command};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::login::log_in;
use crate::auth::{Caller, bearer, hash_of};
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::dashboard::{CookieSession, Dashboard, TokenSealer, has_header};
use crate::error::{ApiError, Result};
use crate::{App, audit, clock, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(create_session, get_session, delete_session)]
}

enum Credential {
    Password(LoginRequest),
    Token(String),
    Ticket(String),
}

impl Credential {
    fn from_body(body: CreateSession) -> Result<Self> {
        match (body.username, body.password, body.token, body.ticket) {
            (Some(username), Some(password), None, None) => Ok(Self::Password(LoginRequest { username, password })),
            (None, None, Some(token), None) => Ok(Self::Token(token)),
            (None, None, None, Some(ticket)) => Ok(Self::Ticket(ticket)),
            _ => Err(ApiError::new(ErrorCode::RequestBody, "send either username and password, or token, or ticket")),
        }
    }
}

/// Creates a dashboard session, and sets its cookie.
///
/// This request and each request with the cookie need the header `X-Ring-Dashboard: 1`.
#[utoipa::path(post, path = "/session", tag = "access", request_body = CreateSession, security(()),
    responses((status = 200, body = Session), (status = 401, body = ring_api::problem::Problem),
        (status = 403, body = ring_api::problem::Problem)))]
async fn create_session(
    Shared(app): Shared<App>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    Extension(dashboard): Extension<Arc<Dashboard>>,
    headers: HeaderMap,
    request: RequestContext,
    Body(body): Body<CreateSession>,
) -> Result<Response> {
    let credential = Credential::from_body(body)?;
    if !dashboard.serves_browsers {
        return Err(ApiError::forbidden("this address serves no dashboard; see [server.dashboard] of the control node"));
    }
    if !has_header(&headers) {
        return Err(ApiError::forbidden("this request needs the header X-Ring-Dashboard: 1"));
    }
    let sealer = TokenSealer::new(&app.secret, from.ip())?;
    let is_recorded = matches!(credential, Credential::Password(_));
    let token = match credential {
        Credential::Password(login) => log_in(&app, from, &request, login).await?.token,
        Credential::Token(token) => token.trim().to_owned(),
        Credential::Ticket(ticket) => sealer.open_ticket(&ticket, clock::now()).ok_or_else(|| {
            ApiError::new(ErrorCode::Unauthenticated, "the ticket has expired, or belongs to another address; log in again")
        })?,
    };
    let caller = find_caller(&app, &token).await?;
    if !is_recorded {
        record_login(&app, &caller, &request);
    }
    let cookie = dashboard.set_cookie(&app, &sealer.seal_cookie(&token)?);
    Ok(([(header::SET_COOKIE, cookie)], describe(&app, &dashboard, &caller, from.ip(), Some(&token))?).into_response())
}

/// Prefers the local copy, because a failover often happens during an election. Each later request checks the token again.
async fn find_caller(app: &App, token: &str) -> Result<Caller> {
    let hash = hash_of(token);
    if let Some(caller) = Caller::from_token_hash(&app.store.local_state(), &hash, clock::now()) {
        return Ok(caller);
    }
    Caller::from_token_hash(&app.store.read().await?, &hash, clock::now())
        .ok_or_else(|| ApiError::new(ErrorCode::Unauthenticated, "the token is unknown or expired"))
}

/// Records a login that commits no command.
fn record_login(app: &App, caller: &Caller, request: &RequestContext) {
    let note = caller.attribute(AuditContext::clone(&request.1));
    app.last_used.record(&caller.token, clock::now());
    app.audit.add(audit::allowed_record(&note, None, None));
}

/// Describes the caller, and lists the dashboards of the other control nodes.
#[utoipa::path(get, path = "/session", tag = "access", responses((status = 200, body = Session)))]
async fn get_session(
    Shared(app): Shared<App>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    Extension(dashboard): Extension<Arc<Dashboard>>,
    cookie: Option<Extension<CookieSession>>,
    headers: HeaderMap,
    caller: Caller,
) -> Result<Response> {
    describe(&app, &dashboard, &caller, from.ip(), cookie.and(bearer(&headers).ok()))
}

/// The reply with the session. With `token`, it contains a failover ticket.
fn describe(app: &App, dashboard: &Dashboard, caller: &Caller, from: IpAddr, token: Option<&str>) -> Result<Response> {
    let limited = |list: Vec<String>| (!list.is_empty()).then_some(list);
    let sealer = TokenSealer::new(&app.secret, from)?;
    let user = view::own_account(caller);
    let session = Session {
        username: user.username,
        role: user.role,
        scopes: limited(caller.token.scopes.clone()),
        namespaces: limited(caller.token.namespaces.iter().map(ToString::to_string).collect()),
        node: app.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        proxied: false,
        ticket: token.map(|token| sealer.seal_ticket(token, clock::now())).transpose()?,
        peers: dashboard.peers(app),
    };
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(session)).into_response())
}

/// Removes the cookie, and ends its login session. API tokens and tokens in the header `Authorization` stay valid.
#[utoipa::path(delete, path = "/session", tag = "access", responses((status = 200, body = RevisionReply)))]
async fn delete_session(
    Shared(app): Shared<App>,
    cookie: Option<Extension<CookieSession>>,
    caller: Caller,
    request: RequestContext,
) -> Result<Json<RevisionReply>> {
    // Only API tokens have a name.
    if cookie.is_some() && caller.token.name.is_empty() {
        let done = app.commit(&request, Command::RevokeTokens { ids: vec![caller.token.id] }).await?;
        return Ok(Json(RevisionReply { revision: done.revision.0 }));
    }
    if cookie.is_some() {
        app.audit.add(audit::allowed_record(&request.1, None, None));
    }
    Ok(Json(RevisionReply { revision: app.store.local_state().revision().0 }))
}
