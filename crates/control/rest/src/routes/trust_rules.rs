//! Requests that manage trust rules.

use axum::extract::State as Shared;
use ring_api::errors::ErrorCode;
use ring_api::model::{self, CreateTrustRule, ObjectReply, RevisionReply, TestTrustRule, TrustCheck};
use ring_api::problem::Problem;
use ring_ca::{client_secrets, ids};
use ring_state::{TrustCommand, TrustRule};
use ring_types::{Name, RequestId, Rule, UserId};
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::tokens::check_scopes;
use crate::auth::Caller;
use crate::body::{Body, Id, Json};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::state_view::StateView;
use crate::{App, clock, view};

/// The routes of this file, grouped by path.
pub(super) fn routes() -> Vec<UtoipaMethodRouter<App>> {
    vec![routes!(list_trust_rules, create_trust_rule), routes!(delete_trust_rule), routes!(test_trust_rule)]
}

fn is_visible(rule: &TrustRule, caller: &Caller) -> bool {
    caller.token.namespaces.is_empty()
        || (!rule.namespaces.is_empty() && rule.namespaces.iter().all(|name| caller.may_access_namespace(name)))
}

/// Lists the trust rules. A token with limited namespaces sees only the rules within them.
#[utoipa::path(get, path = "/trust-rules", tag = "tokens", responses((status = 200, body = Vec<model::TrustRule>)))]
async fn list_trust_rules(caller: Caller, StateView { state, .. }: StateView) -> Json<Vec<model::TrustRule>> {
    Json(state.trust_rules().filter(|rule| is_visible(rule, &caller)).map(|rule| view::trust_rule(&state, rule)).collect())
}

/// Creates or replaces a trust rule, without a request to its issuer. A replacement revokes the tokens of the rule.
#[utoipa::path(post, path = "/trust-rules", tag = "tokens", request_body = CreateTrustRule,
    responses((status = 200, body = model::TrustRule), (status = 409, body = Problem), (status = 422, body = Problem)))]
async fn create_trust_rule(
    Shared(app): Shared<App>,
    caller: Caller,
    request: RequestContext,
    Body(body): Body<CreateTrustRule>,
) -> Result<Json<ObjectReply<model::TrustRule>>> {
    caller.require_administrator("create trust rules")?;
    check_scopes(&body.scopes)?;
    if body.scopes.iter().any(|scope| scope == "users:write") {
        let message = "only local users can change users; remove users:write";
        return Err(ApiError::violation("scopes", "trust_rule.scopes", Rule::Invalid, message));
    }
    let id = UserId(ids::derive(RequestId::NONE, &format!("trust-rule/{}", body.name)));
    let mut rule = crate::oidc::parse_rule(&body, id, app.cluster).map_err(|violation| ApiError::invalid(vec![violation]))?;
    if let Some(secret) = &body.client_secret {
        client_secrets::seal(&app.secret, &mut rule, secret)?;
    }
    let (done, state) = app.commit_and_read(&request, TrustCommand::Put { rule, replace: body.replace }.into()).await?;
    let stored = state.trust_rule(&body.name).ok_or_else(|| missing(&body.name))?;
    Ok(Json(ObjectReply { object: view::trust_rule(&state, stored), revision: done.revision.0 }))
}

/// Deletes a trust rule, revokes its tokens, and ends their streams.
#[utoipa::path(delete, path = "/trust-rules/{name}", tag = "tokens", params(("name" = String, Path)),
    responses((status = 200, body = RevisionReply), (status = 404, body = Problem)))]
async fn delete_trust_rule(Shared(app): Shared<App>, request: RequestContext, Id(name): Id<Name>) -> Result<Json<RevisionReply>> {
    let done = app.commit(&request, TrustCommand::Delete { name }.into()).await?;
    Ok(Json(RevisionReply { revision: done.revision.0 }))
}

/// Compares an ID token with a rule, and creates no token. Without an ID token, this control node fetches the keys of the issuer.
#[utoipa::path(post, path = "/trust-rules/{name}/test", tag = "tokens", params(("name" = String, Path)), request_body = TestTrustRule,
    responses((status = 200, body = Vec<TrustCheck>), (status = 404, body = Problem)))]
async fn test_trust_rule(
    Shared(app): Shared<App>,
    caller: Caller,
    Id(name): Id<Name>,
    Body(body): Body<TestTrustRule>,
) -> Result<Json<Vec<TrustCheck>>> {
    let rule = app.store.read().await?.trust_rule(name.as_str()).cloned();
    let rule = rule.filter(|rule| is_visible(rule, &caller)).ok_or_else(|| missing(name.as_str()))?;
    Ok(Json(app.issuers().explain(&rule, body.id_token.as_deref(), clock::now()).await))
}

fn missing(name: &str) -> ApiError {
    ApiError::new(ErrorCode::ObjectNotFound, format!("trust rule '{name}' not found"))
        .hint("list all rules with: ring trust list")
}
