//! Conversion of trust rules.

use ring_state::{BrowserLogin, IssuerKind, RequiredClaim, TrustCommand, TrustRule, TrustedIdentity, TrustedIssuer};

message! {
    TrustRule => TrustRule { name, id, issuer, audience, claims, scopes, namespaces, ttl, browser, updated_at, version }
    TrustedIssuer => TrustedIssuer { kind, url, jwks, ca }
    RequiredClaim => RequiredClaim { name, patterns }
    BrowserLogin => BrowserLogin { sealed, scopes, dashboard_url }
    TrustedIdentity => TrustedIdentity { rule, subject, actor, origin }
}

enumeration! {
    IssuerKind => IssuerKind { Oidc, Github, Gitlab }
}

oneof! {
    TrustCommand => TrustCommand in trust_command {
        values {}
        records { Put { rule, replace }, Delete { name }, Issue { id, hash, identity, checked } }
        tuples {}
    }
}
