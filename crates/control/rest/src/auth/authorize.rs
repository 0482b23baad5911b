//! Authentication and authorization of all requests.

use axum::body::Body;
use axum::extract::{MatchedPath, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;

use super::table::{AccessRule, access_rule, methods};
use super::{Caller, Verb, hash_of, hide_foreign_names};
use crate::audit::{RejectedRequest, RequestInfo};
use crate::body::BufferedBody;
use crate::error::{ApiError, RejectedByLog, Result};
use crate::state_view::StateView;
use crate::{App, clock};

/// Passes a request to its handler if the route allows its caller.
pub(crate) async fn authorize(State(app): State<App>, mut request: Request, next: Next) -> Response {
    let path = request.extensions().get::<MatchedPath>().cloned();
    let rule = path.as_ref().and_then(|path| access_rule(request.method(), path.as_str()));
    let admitted = match rule {
        None => return method_not_allowed(&request, path.as_ref().map_or("", MatchedPath::as_str)),
        Some(AccessRule::Public) => Ok(None),
        Some(rule) => authenticate(&app, rule, &mut request, None).await.map(|view| Some((rule, view))),
    };
    let request_info = RequestInfo::new(request.extensions(), request.method(), request.uri());
    let reading = request.method() == Method::GET;
    let caller = request.extensions().get::<Caller>().filter(|caller| !caller.token.namespaces.is_empty()).cloned();
    let mut response = match admitted {
        Err(error) => error.into_response(),
        Ok(None) => next.run(request).await,
        Ok(Some((_, view))) if reading => {
            let label = view.label();
            // A handler can wait for a long time. The view would keep old rows in memory.
            drop(view);
            let mut response = next.run(request).await;
            label.add(response.headers_mut());
            response
        }
        Ok(Some((rule, view))) => handle_change(&app, rule, &view, request, next).await,
    };
    if let Some(refused) = response.extensions().get::<RejectedRequest>().cloned() {
        app.audit.add(request_info.rejection_record(&app.name, refused));
    }
    if let Some(caller) = caller {
        adapt_rejection(&caller, &mut response);
    }
    response
}

/// A rejection of the state machine can name the owner of a route or port. Each handler can return one, so no handler filters it.
fn adapt_rejection(caller: &Caller, response: &mut Response) {
    let Some(RejectedByLog(mut problem, owner)) = response.extensions().get().cloned() else { return };
    problem.detail = hide_foreign_names(caller, &problem.detail, owner.as_deref());
    response.headers_mut().remove(header::CONTENT_LENGTH);
    *response.body_mut() = serde_json::to_vec(&problem).unwrap_or_default().into();
}

/// Handles a change. The local copy of the state can be outdated. So after an early rejection, the request is handled again with
/// the current state.
async fn handle_change(app: &App, rule: AccessRule, seen: &StateView, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let buffer = BufferedBody::default();
    parts.extensions.insert(buffer.clone());
    let again = parts.clone();
    let response = next.clone().run(Request::from_parts(parts, body)).await;
    if !is_early_rejection(&response) {
        return response;
    }
    match Box::pin(retry_request(app, rule, seen, (again, buffer))).await {
        Ok(None) => response,
        Ok(Some(request)) => Box::pin(next.run(request)).await,
        Err(error) => error.into_response(),
    }
}

/// Whether a handler rejected the request before it committed a command.
fn is_early_rejection(response: &Response) -> bool {
    let refused = [StatusCode::FORBIDDEN, StatusCode::NOT_FOUND, StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY];
    refused.contains(&response.status()) && response.extensions().get::<RejectedByLog>().is_none()
}

/// The request with the current state, or `None` if the first attempt already used this state.
async fn retry_request(
    app: &App,
    rule: AccessRule,
    seen: &StateView,
    (parts, buffer): (Parts, BufferedBody),
) -> Result<Option<Request>> {
    let view = StateView::current(app).await?;
    if view.state.revision() == seen.state.revision() {
        return Ok(None);
    }
    let mut request = Request::from_parts(parts, Body::from(buffer.take()));
    authenticate(app, rule, &mut request, Some(view)).await?;
    Ok(Some(request))
}

/// Rejects a method that the path does not support. The reply lists the allowed methods.
fn method_not_allowed(request: &Request, path: &str) -> Response {
    let detail = format!("{} does not support the method {}", request.uri().path(), request.method());
    let mut response = ApiError::new(ErrorCode::RouteClosed, detail).into_response();
    if let Ok(methods) = HeaderValue::from_str(&methods(path)) {
        response.headers_mut().insert(header::ALLOW, methods);
    }
    response
}

/// For stale reads without a quorum. The token can be newer than the local copy.
const UNKNOWN_TOKEN: &str = "the token is unknown or expired in the local copy of the state; no newer copy is available";

/// Authenticates the caller and checks its permission. Uses the view `known`, or the view that suits the request.
async fn authenticate(app: &App, rule: AccessRule, request: &mut Request, known: Option<StateView>) -> Result<StateView> {
    let hash = hash_of(bearer(request.headers())?);
    // A GET that changes something needs the current state, because the local copy can miss a revocation.
    let changes = matches!(rule, AccessRule::Permission(Verb::Write, _)) && request.method() == Method::GET;
    let mut view = match known {
        Some(view) => view,
        None if changes => StateView::current(app).await?,
        None => StateView::for_request(app, request.method(), request.uri().query().unwrap_or_default()).await?,
    };
    let mut caller = Caller::from_token_hash(&view.state, &hash, clock::now());
    // The token can be newer than the local copy.
    if caller.is_none() && request.method() != Method::GET {
        view = StateView::current(app).await?;
        caller = Caller::from_token_hash(&view.state, &hash, clock::now());
    } else if caller.is_none() && view.is_stale() {
        let newer = StateView::current(app).await.map_err(|_| ApiError::unauthenticated(UNKNOWN_TOKEN))?;
        caller = Caller::from_token_hash(&newer.state, &hash, clock::now());
    }
    let caller = caller.ok_or_else(|| ApiError::unauthenticated("the token is unknown or expired"))?;
    app.last_used.record(&caller.token, clock::now());
    // Set before the permission check, so that the audit record of a rejection names the user.
    request.extensions_mut().insert(caller.clone());
    if let AccessRule::Permission(verb, resource) = rule {
        caller.require(verb, resource)?;
    }
    request.extensions_mut().insert(view.clone());
    Ok(view)
}

/// The token in the header `Authorization`.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<&str> {
    let missing = || ApiError::unauthenticated("this request needs a token");
    let text = headers.get(header::AUTHORIZATION).ok_or_else(missing)?.to_str().map_err(|_| missing())?;
    text.strip_prefix("Bearer ").map(str::trim).ok_or_else(missing)
}
