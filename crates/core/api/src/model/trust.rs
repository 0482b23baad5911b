//! Trust rules, and logins with OpenID Connect.

use std::collections::BTreeMap;
use std::fmt;

use ring_types::{Span, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The kind of an issuer. It decides which claims a rule needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TrustProvider {
    /// Any issuer of OpenID Connect.
    #[default]
    Oidc,
    /// Jobs of GitHub Actions.
    Github,
    /// Jobs of GitLab CI/CD.
    Gitlab,
}

words!(TrustProvider { Oidc = "oidc", Github = "github", Gitlab = "gitlab" });

/// Gives short-lived tokens to the jobs or people whose ID token has the required claims.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TrustRule {
    /// Unique name.
    pub name: String,
    /// The kind of the issuer.
    pub provider: TrustProvider,
    /// The required claim `iss`.
    pub issuer: String,
    /// The required claim `aud`. In a rule for people, it is the client id.
    pub audience: String,
    /// Whether people log in with a browser. Otherwise jobs send an ID token.
    pub browser: bool,
    /// The accepted values of each required claim. A final `*` matches any rest.
    pub claims: BTreeMap<String, Vec<String>>,
    /// Permissions of the tokens.
    pub scopes: Vec<String>,
    /// Namespaces of the tokens. Empty for all.
    pub namespaces: Vec<String>,
    /// Lifetime of the tokens.
    pub ttl: Span,
    /// The redirect URL of the dashboard. Without it, the dashboard does not offer the rule.
    pub dashboard_url: Option<String>,
    /// The scopes that a login requests from the issuer. Empty for the default.
    pub oidc_scopes: Vec<String>,
    /// Whether the rule contains the keys of the issuer.
    pub fixed_keys: bool,
    /// Number of tokens that have not expired.
    pub live_tokens: u32,
    /// Time of the last change.
    pub updated_at: Option<Timestamp>,
}

/// Body of `POST /trust-rules`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct CreateTrustRule {
    /// Unique name.
    pub name: String,
    /// The kind of the issuer.
    pub provider: TrustProvider,
    /// The URL in the claim `iss`. `github` and `gitlab` default to their public service.
    pub issuer: Option<String>,
    /// The audience of the ID tokens of jobs. The default is `ring:` and the id of the cluster.
    pub audience: Option<String>,
    /// The accepted values of each required claim. A final `*` matches any rest.
    pub claims: BTreeMap<String, Vec<String>>,
    /// Permissions of the tokens. At least one is required.
    pub scopes: Vec<String>,
    /// Namespaces of the tokens. Empty for all.
    pub namespaces: Vec<String>,
    /// Lifetime of the tokens. The default is one hour for jobs, and eight hours for people.
    pub ttl: Option<Span>,
    /// The id of ring at the issuer. It makes this a rule for people.
    pub client_id: Option<String>,
    /// The secret of the client. No reply contains it.
    pub client_secret: Option<String>,
    /// The address at which browsers open the dashboard.
    pub dashboard_url: Option<String>,
    /// The scopes that a login requests from the issuer, beside `openid`.
    pub oidc_scopes: Vec<String>,
    /// A JSON Web Key Set. With it, control nodes do not fetch the keys of the issuer.
    pub jwks: Option<String>,
    /// The certificate authorities of the issuer, as PEM. The default is those of the operating system.
    pub ca: Option<String>,
    /// Replaces an existing rule, and revokes its tokens.
    pub replace: bool,
}

/// Body of `POST /trust-rules/{name}/test`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TestTrustRule {
    /// Without an ID token, the request tests only the issuer.
    pub id_token: Option<String>,
}

/// One comparison of an ID token with a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TrustCheck {
    /// A claim, or `format`, `signature` or `keys`.
    pub name: String,
    /// The demand of the rule. Empty for a claim that the rule ignores.
    pub expected: String,
    /// The value in the token. Null for a missing claim.
    pub found: Option<String>,
    /// Whether the token meets the demand.
    pub passed: bool,
}

/// A rule that the login page of the dashboard offers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LoginOption {
    /// Name of the trust rule.
    pub rule: String,
    /// The only page of the dashboard to which the issuer returns.
    pub dashboard_url: String,
}

/// Body of `POST /login/oidc/start`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StartOidcLogin {
    /// Name of a trust rule for people.
    pub rule: String,
    /// The `dashboard_url` of the rule, or a loopback URL.
    pub redirect_uri: String,
}

/// A login that continues in a browser.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StartedOidcLogin {
    /// The page of the issuer.
    pub url: String,
    /// The client must ignore a redirect with another parameter `state`.
    pub state: String,
    /// The secret that completes this login.
    pub verifier: String,
}

/// Body of `POST /login/oidc`: either `id_token`, or `code`, `verifier` and `redirect_uri`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OidcLogin {
    /// Name of the trust rule.
    pub rule: String,
    /// The ID token of a job.
    pub id_token: Option<String>,
    /// The parameter `code` of the redirect.
    pub code: Option<String>,
    /// The parameter `iss` of the redirect, if it has one.
    pub iss: Option<String>,
    /// The value from the start of the login.
    pub verifier: Option<String>,
    /// The value from the start of the login.
    pub redirect_uri: Option<String>,
}

/// Prints only one field, because others are secret.
macro_rules! debug_only {
    ($($type:ident $(.$field:ident)?),+) => {$(
        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($type))$(.field(stringify!($field), &self.$field))?.finish_non_exhaustive()
            }
        }
    )+};
}

debug_only!(CreateTrustRule.name, TestTrustRule, StartedOidcLogin, OidcLogin.rule);
