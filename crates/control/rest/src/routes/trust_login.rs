//! Logins through a trust rule. The callers are anonymous, so only the audit log gets the reason of a rejection.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, State as Shared};
use ring_api::errors::ErrorCode;
use ring_api::model::{LoginOption, LoginReply, OidcLogin, StartOidcLogin, StartedOidcLogin};
use ring_api::problem::Problem;
use ring_ca::{client_secrets, ids};
use ring_state::{AuditContext, State, TrustCommand, TrustRule};
use ring_types::{Name, TokenId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::login::too_many;
use crate::auth::{Caller, derive_trust_token, hash_of, identity_name, random_text};
use crate::body::{Body, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::oidc::{CodeFlow, Error, IdToken, Verified};
use crate::{App, clock, view};

const SEE_AUDIT: &str = "an administrator finds the reason with: ring cluster audit --action trust -o wide";

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_login_options, login_with_oidc), routes!(start_oidc_login)]
}

/// Lists the trust rules that the dashboard offers.
#[utoipa::path(get, path = "/login/oidc", tag = "access", security(()), responses((status = 200, body = Vec<LoginOption>)))]
async fn list_login_options(Shared(app): Shared<App>) -> Json<Vec<LoginOption>> {
    let option = |rule: &Arc<TrustRule>| {
        let mut option = LoginOption::default();
        (option.dashboard_url, option.rule) = (rule.browser.as_ref()?.dashboard_url.clone()?, rule.name.to_string());
        Some(option)
    };
    Json(app.store.local_state().trust_rules().filter_map(option).collect())
}

/// Starts the login of a person. Any control node can complete it.
#[utoipa::path(post, path = "/login/oidc/start", tag = "access", security(()), request_body = StartOidcLogin,
    responses((status = 200, body = StartedOidcLogin), (status = 401, body = Problem), (status = 503, body = Problem)))]
async fn start_oidc_login(Shared(app): Shared<App>, Body(body): Body<StartOidcLogin>) -> Result<Json<StartedOidcLogin>> {
    let rule = find_rule(&app, &body.rule).await?;
    let mut started = StartedOidcLogin::default();
    (started.state, started.verifier) = (random_text(), random_text());
    let flow = CodeFlow { rule: &rule, redirect_uri: &body.redirect_uri, verifier: &started.verifier };
    started.url = flow.start(app.issuers(), &started.state).await.map_err(|error| failure(&body.rule, error))?;
    Ok(Json(started))
}

/// Exchanges the ID token of a job, or the code of a person, for a token with the rights of a trust rule.
#[utoipa::path(post, path = "/login/oidc", tag = "access", security(()), request_body = OidcLogin,
    responses((status = 200, body = LoginReply), (status = 401, body = Problem), (status = 409, body = Problem),
        (status = 429, body = Problem), (status = 503, body = Problem)))]
async fn login_with_oidc(
    Shared(app): Shared<App>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: RequestContext,
    Body(body): Body<OidcLogin>,
) -> Result<Json<LoginReply>> {
    let (rule, verified) = match (&body.id_token, &body.code, &body.verifier, &body.redirect_uri) {
        (Some(text), None, None, None) => {
            let token = parse_current(&body.rule, text)?;
            let rule = find_rule(&app, &body.rule).await?;
            (rule.clone(), app.issuers().verify_job(&rule, &token, clock::now()).await)
        }
        (None, Some(code), Some(verifier), Some(redirect_uri)) => {
            let attempt = app.login_limiter().attempt_code(from.ip()).await.map_err(too_many)?;
            let rule = find_rule(&app, &body.rule).await?;
            let secret = client_secrets::open(&app.secret, &rule)?;
            let (flow, secret) = (CodeFlow { rule: &rule, redirect_uri, verifier }, secret.as_deref().map(String::as_str));
            let verified = flow.complete(app.issuers(), (code, body.iss.as_deref()), secret, clock::now()).await;
            (rule, verified.inspect(|_| attempt.refund()))
        }
        _ => return Err(ApiError::new(ErrorCode::RequestBody, "send either id_token, or code, verifier and redirect_uri")),
    };
    issue(&app, &request, &rule, verified.map_err(|error| failure(&body.rule, error))?).await.map(Json)
}

/// The caller gets the reason for these faults, because they do not depend on a rule.
fn parse_current<'a>(rule: &str, text: &'a str) -> Result<IdToken<'a>> {
    let (problem, hint) = match IdToken::parse(text) {
        Ok(token) if !token.has_expired(clock::now()) => return Ok(token),
        Ok(_) => (
            "the ID token has expired".to_owned(),
            "in GitLab, the ID token lasts for the `timeout` of its job; elsewhere, check the clocks",
        ),
        Err(error) => (error.to_string(), "send the unchanged ID token of the job"),
    };
    Err(ApiError::new(ErrorCode::WrongLogin, problem).hint(hint).with_login_user(format!("{}:", shown(rule))))
}

async fn find_rule(app: &App, name: &str) -> Result<Arc<TrustRule>> {
    let rule = app.store.read().await?.trust_rule(name).cloned();
    rule.ok_or_else(|| failure(name, Error::Rejected("the rule does not exist".to_owned())))
}

/// Another text can be a token in the wrong variable.
fn shown(rule: &str) -> &str {
    if Name::new(rule).is_ok() { rule } else { "?" }
}

fn failure(rule: &str, error: Error) -> ApiError {
    let rule = shown(rule);
    let reply = match error {
        Error::Rejected(_) => {
            ApiError::new(ErrorCode::WrongLogin, format!("trust rule '{rule}' does not accept this login, or does not exist"))
        }
        Error::Unavailable(_) => ApiError::unavailable(
            ErrorCode::EnrolUnavailable,
            format!("the issuer of trust rule '{rule}' gives no usable answer"),
            &[],
        ),
    };
    reply.hint(SEE_AUDIT).with_login_user(format!("{rule}:")).with_hidden_reason(error.to_string())
}

async fn issue(app: &App, request: &RequestContext, rule: &TrustRule, verified: Verified) -> Result<LoginReply> {
    let clear = derive_trust_token(&app.secret, rule, &verified, clock::now());
    let hash = hash_of(&clear);
    let reply = |state: &State| {
        let caller = Caller::from_token_hash(state, &hash, clock::now())?;
        Some(LoginReply { token: clear.clone(), expires_at: caller.token.expires_at, user: view::own_account(&caller) })
    };
    if let Some(existing) = reply(&app.store.local_state()) {
        return Ok(existing);
    }
    let (id, identity) = (TokenId(ids::request_id(&[b"trust-token", &hash]).0), verified.identity);
    let (user, token_name) = (identity_name(&identity), identity.origin.clone());
    let note = AuditContext { user, user_id: Some(rule.id), token: Some(id), token_name, ..AuditContext::clone(&request.1) };
    // Anonymous callers share their idempotency keys. The derived token already makes a repetition harmless.
    let request = RequestContext::new(ids::random_request_id(), Arc::new(note));
    let (_, state) =
        app.commit_and_read(&request, TrustCommand::Issue { id, hash, identity, checked: rule.version }.into()).await?;
    let ended = || ApiError::unavailable(ErrorCode::EnrolUnavailable, "the new token has already ended".to_owned(), &[]);
    reply(&state).ok_or_else(|| ended().hint("try again, and check the clocks of the control nodes"))
}
