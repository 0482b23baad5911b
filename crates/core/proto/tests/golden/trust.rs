//! Examples of trust rules and their tokens.

use std::sync::Arc;

use ring_state::{
    ApiToken, BrowserLogin, IssuerKind, RequiredClaim, Row, TrustCommand, TrustRule, TrustedIdentity, TrustedIssuer,
};
use ring_types::{Revision, Span};

use crate::{AT, name, object};

fn rule() -> TrustRule {
    let (url, jwks, ca) = ("https://id.example.com".into(), Some("{}".into()), Some("PEM".into()));
    TrustRule {
        name: name("devs"),
        id: object::token().user,
        issuer: TrustedIssuer { kind: IssuerKind::Gitlab, url, jwks, ca },
        audience: "ring".into(),
        claims: vec![RequiredClaim { name: "groups".into(), patterns: vec!["shop-*".into()] }],
        scopes: vec!["deployments:write".into()],
        namespaces: vec![name("shop")],
        ttl: Span::seconds(60),
        browser: Some(BrowserLogin {
            sealed: vec![1],
            scopes: vec!["groups".into()],
            dashboard_url: Some("https://a/ui/".into()),
        }),
        updated_at: AT,
        version: Revision(7),
    }
}

fn identity() -> TrustedIdentity {
    TrustedIdentity { rule: name("devs"), subject: "17".into(), actor: "dev".into(), origin: "run=1".into() }
}

pub(crate) fn delete() -> TrustCommand {
    TrustCommand::Delete { name: name("devs") }
}

pub(crate) fn commands() -> [TrustCommand; 3] {
    let issue = TrustCommand::Issue { id: object::token().id, hash: [2; 32], identity: identity(), checked: Revision(7) };
    [TrustCommand::Put { rule: rule(), replace: true }, delete(), issue]
}

pub(crate) fn token() -> ApiToken {
    ApiToken { identity: Some(identity()), ..object::token() }
}

pub(crate) fn row() -> Row {
    Row::TrustRule(Arc::new(rule()))
}
