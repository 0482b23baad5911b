//! Users, tokens and trust rules in the form of the API.

use ring_api::model;
use ring_state::{Account, ApiToken, IssuerKind, Role, State, TrustRule};

use crate::auth::Caller;
use crate::clock;

pub(crate) const fn role(role: Role) -> model::Role {
    match role {
        Role::Viewer => model::Role::Viewer,
        Role::Operator => model::Role::Operator,
        Role::Admin => model::Role::Admin,
    }
}

pub(crate) const fn role_of(role: model::Role) -> Role {
    match role {
        model::Role::Viewer => Role::Viewer,
        model::Role::Operator => Role::Operator,
        model::Role::Admin => Role::Admin,
    }
}

pub(crate) fn account(user: &Account) -> model::User {
    model::User {
        id: user.id,
        username: user.username.to_string(),
        role: role(user.role),
        namespaces: user.namespaces.iter().map(ToString::to_string).collect(),
        created_at: Some(user.created_at),
        updated_at: Some(user.updated_at),
        version: user.version.0,
    }
}

pub(crate) fn token(state: &State, token: &ApiToken) -> model::Token {
    model::Token {
        id: token.id,
        name: token.name.clone(),
        token: None,
        scopes: token.scopes.clone(),
        namespaces: token.namespaces.iter().map(ToString::to_string).collect(),
        user: state.user(token.user).map_or_default(|u| u.username.to_string()),
        created_at: Some(token.created_at),
        expires_at: token.expires_at,
        last_used_at: token.last_used_at,
        version: token.version.0,
    }
}

pub(crate) fn own_account(caller: &Caller) -> model::User {
    model::User { username: caller.name(), ..account(&caller.user) }
}

pub(crate) fn trust_rule(state: &State, stored: &TrustRule) -> model::TrustRule {
    let (mut rule, now) = (model::TrustRule::default(), clock::now());
    rule.provider = match stored.issuer.kind {
        IssuerKind::Oidc => model::TrustProvider::Oidc,
        IssuerKind::Github => model::TrustProvider::Github,
        IssuerKind::Gitlab => model::TrustProvider::Gitlab,
    };
    (rule.name, rule.issuer, rule.audience) = (stored.name.to_string(), stored.issuer.url.clone(), stored.audience.clone());
    rule.claims = stored.claims.iter().map(|claim| (claim.name.clone(), claim.patterns.clone())).collect();
    (rule.scopes, rule.namespaces) = (stored.scopes.clone(), stored.namespaces.iter().map(ToString::to_string).collect());
    (rule.ttl, rule.fixed_keys, rule.updated_at) = (stored.ttl, stored.issuer.jwks.is_some(), Some(stored.updated_at));
    if let Some(browser) = &stored.browser {
        (rule.browser, rule.dashboard_url, rule.oidc_scopes) = (true, browser.dashboard_url.clone(), browser.scopes.clone());
    }
    rule.live_tokens = state.tokens_of(stored.id).filter(|token| token.expires_at > Some(now)).count() as u32;
    rule
}
