//! The rules of a route, as a manifest declares them and as an ingress node enforces them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::IpNet;
use crate::{Name, Span};

/// Restrictions for the requests of a route, and changes of its responses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RouteRules {
    /// The networks of the clients. An empty list allows all.
    pub allow: Vec<IpNet>,
    /// A secret of the namespace with lines `USER:PASSWORD`.
    pub basic_auth: Option<String>,
    pub rate_limit: Option<RateLimit>,
    /// The ingress compresses text with gzip.
    pub compress: bool,
    /// Replaces fields of responses. An empty value removes the field.
    pub response_headers: BTreeMap<String, String>,
    /// The HTML for status 503 while the route has no ready instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unavailable_page: Option<String>,
}

impl RouteRules {
    /// The highest size of `unavailable_page`.
    pub const MAX_PAGE_BYTES: usize = 32 << 10;
    /// The highest number of networks in `allow`.
    pub const MAX_NETWORKS: usize = 1000;
    /// The highest number of fields in `response_headers`.
    pub const MAX_HEADERS: usize = 32;

    /// The names of the manifest fields that have a value, in the order in which the ingress applies them.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        let Self { allow, basic_auth, rate_limit, compress, response_headers, unavailable_page } = self;
        let all = [
            (!allow.is_empty(), "allow"),
            (rate_limit.is_some(), "rate_limit"),
            (basic_auth.is_some(), "basic_auth"),
            (*compress, "compress"),
            (!response_headers.is_empty(), "response_headers"),
            (unavailable_page.is_some(), "unavailable_page"),
        ];
        all.into_iter().filter_map(|(is_set, name)| is_set.then_some(name))
    }

    /// The names of the rules that keep clients out.
    pub fn access_rules(&self) -> impl Iterator<Item = &'static str> + use<> {
        let all = [(!self.allow.is_empty(), "allow"), (self.basic_auth.is_some(), "basic_auth")];
        all.into_iter().filter_map(|(is_set, name)| is_set.then_some(name))
    }

    /// The route has no rule.
    pub fn is_empty(&self) -> bool {
        self.names().next().is_none()
    }
}

/// A token bucket for each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimit {
    /// The number of requests in `per`.
    pub requests: u32,
    pub per: Span,
    /// The size of the bucket. None selects `requests`.
    pub burst: Option<u32>,
}

impl RateLimit {
    /// The highest value of `requests` and `burst`.
    pub const MAX_REQUESTS: u32 = 10_000_000;
    /// The highest value of `per`.
    pub const MAX_PERIOD: Span = Span::seconds(24 * 3600);
}

/// The rules of all versions behind a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedRules {
    /// A client must be in each list.
    pub allow: Vec<AllowList>,
    /// A request needs a login that is in each list.
    pub logins: Vec<Logins>,
    pub rate_limit: Option<RateLimit>,
    pub compress: bool,
    pub response_headers: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unavailable_page: Option<String>,
}

/// The value of [`RouteRules::allow`] in one version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowList {
    pub networks: Vec<IpNet>,
}

/// The logins of one secret. An ingress node gets no passwords.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logins {
    pub namespace: Name,
    /// The name of the secret.
    pub secret: String,
    /// Random bytes.
    pub salt: Vec<u8>,
    /// For each login, the SHA-256 of the salt and `USER:PASSWORD`. Empty if the secret is missing or unusable.
    pub digests: Vec<[u8; 32]>,
}

impl Logins {
    /// The highest number of logins in one secret.
    pub const MAX: usize = 1000;

    /// A list that admits no client.
    pub fn none(namespace: Name, secret: String) -> Self {
        Self { namespace, secret, salt: Vec::new(), digests: Vec::new() }
    }
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logins").field("namespace", &self.namespace).field("secret", &self.secret).finish_non_exhaustive()
    }
}
