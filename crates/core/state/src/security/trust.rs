//! Trust rules, which own tokens in place of a user. The state never sees an ID token: a control node checks it before the proposal.

use std::sync::Arc;

use ring_types::{Name, Revision, Span, Timestamp, TokenId, UserId};

use crate::{Command, Scope, State};

/// Gives tokens to the holders of certain ID tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustRule {
    pub name: Name,
    /// The `user` of its tokens. It follows from the name, so that idempotency keys stay valid after a replacement of the rule.
    pub id: UserId,
    pub issuer: TrustedIssuer,
    /// In a rule for people, this is the client id.
    pub audience: String,
    pub claims: Vec<RequiredClaim>,
    pub scopes: Vec<Scope>,
    /// Empty for all.
    pub namespaces: Vec<Name>,
    pub ttl: Span,
    /// None in a rule for jobs.
    pub browser: Option<BrowserLogin>,
    pub updated_at: Timestamp,
    pub version: Revision,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TrustedIssuer {
    pub kind: IssuerKind,
    pub url: String,
    /// A JSON Web Key Set that replaces the published one.
    pub jwks: Option<String>,
    /// Certificate authorities as PEM, beside those of the system.
    pub ca: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum IssuerKind {
    Oidc,
    Github,
    Gitlab,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequiredClaim {
    pub name: String,
    /// One of them must match. A final `*` matches any rest.
    pub patterns: Vec<String>,
}

/// The settings of the authorization code flow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrowserLogin {
    /// The client secret, encrypted with the secret key. Empty for a public client.
    pub sealed: Vec<u8>,
    /// The scopes to request from the issuer. Empty for the default.
    pub scopes: Vec<String>,
    pub dashboard_url: Option<String>,
}

/// The job or person behind the token of a trust rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedIdentity {
    pub rule: Name,
    /// The claim `sub`.
    pub subject: String,
    /// The person who has logged in or started the job.
    pub actor: String,
    /// Repository, commit and run of a job, as words `KEY=VALUE`.
    pub origin: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TrustCommand {
    /// Stores a rule, and revokes the tokens of the replaced one.
    Put { rule: TrustRule, replace: bool },
    /// Deletes a rule with its tokens.
    Delete { name: Name },
    /// Creates a token with the rights of the rule, unless the rule has changed since its `checked` version. An existing token stays.
    Issue { id: TokenId, hash: [u8; 32], identity: TrustedIdentity, checked: Revision },
}

impl From<TrustCommand> for Command {
    fn from(command: TrustCommand) -> Self {
        Self::Trust(Box::new(command))
    }
}

impl State {
    pub fn trust_rule(&self, name: &str) -> Option<&Arc<TrustRule>> {
        self.trust_rules.get(&Name::new(name).ok()?)
    }

    /// All rules, by name.
    pub fn trust_rules(&self) -> impl Iterator<Item = &Arc<TrustRule>> {
        self.trust_rules.values()
    }
}
