//! The rules of a route. A request passes `allow`, the redirect to HTTPS, `rate_limit` and `basic_auth`, in this order.

mod buckets;
mod gzip;
pub(crate) mod letter_case;
mod logins;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::time::Duration;

use http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderName, HeaderValue, Response, request, response};
use http_body::Body as _;
use ring_types::ingress::{AllowList, IpNet, Logins, ServedRules};

pub(crate) use self::buckets::Buckets;
use self::buckets::Rate;
pub(crate) use self::gzip::Gzip;
use crate::answer::Failure;
use crate::body::Source;
use crate::exchange::Exchange;
use crate::limits::{FAILED_LOGIN_BURST, FAILED_LOGIN_INTERVAL};

/// The rules of one route, prepared for requests.
pub(crate) struct Rules {
    /// Identifies the route in the tables of clients, also across updates.
    id: u64,
    /// Each list is sorted, and has no overlapping networks.
    allow: Vec<AllowList>,
    /// The digests of each list are sorted.
    logins: Vec<Logins>,
    rate: Option<Rate>,
    compress: bool,
    /// An empty value removes the field.
    headers: Vec<(HeaderName, HeaderValue)>,
    challenge: HeaderValue,
    unavailable_page: Option<bytes::Bytes>,
}

/// A request that may not pass.
pub(crate) struct Denied(Failure, Option<(HeaderName, HeaderValue)>);

impl Denied {
    fn until(failure: Failure, wait: Duration) -> Self {
        Self(failure, Some((RETRY_AFTER, (wait.as_secs() + 1).into())))
    }

    /// Records the reason for the access log, and returns the answer.
    pub(crate) fn answer(self, exchange: &Exchange) -> Response<Source> {
        exchange.fail(self.0);
        let mut response = self.0.response();
        response.headers_mut().extend(self.1);
        response
    }
}

impl Rules {
    /// None for a route without rules, so that its requests skip all checks.
    pub(crate) fn new(served: ServedRules, route: &str) -> Option<Box<Self>> {
        if served == ServedRules::default() {
            return None;
        }
        let ServedRules { mut allow, mut logins, rate_limit, compress, response_headers, unavailable_page } = served;
        for list in &mut allow {
            list.networks = IpNet::aggregate(&list.networks);
            list.networks.sort_unstable_by_key(IpNet::network);
        }
        for list in &mut logins {
            list.digests.sort_unstable();
        }
        let headers =
            response_headers.into_iter().filter_map(|(name, value)| Some((name.try_into().ok()?, value.try_into().ok()?)));
        // A route key contains neither quotes nor backslashes.
        let challenge = format!("Basic realm=\"{}\", charset=\"UTF-8\"", route.trim_end_matches('/'));
        Some(Box::new(Self {
            id: BuildHasherDefault::<DefaultHasher>::default().hash_one(route),
            allow,
            logins,
            rate: rate_limit
                .map(|limit| Rate::new(limit.per.duration() / limit.requests.max(1), limit.burst.unwrap_or(limit.requests))),
            compress,
            headers: headers.collect(),
            unavailable_page: unavailable_page.map(Into::into),
            challenge: challenge.try_into().unwrap_or(HeaderValue::from_static("Basic")),
        }))
    }

    /// Whether the route has `allow` or `basic_auth`.
    pub(crate) fn restrict_clients(&self) -> bool {
        !self.allow.is_empty() || !self.logins.is_empty()
    }

    /// Applies `allow`.
    pub(crate) fn check_address(&self, client: IpAddr) -> Result<(), Failure> {
        let client = client.to_canonical();
        let contains = |list: &AllowList| {
            let after = list.networks.partition_point(|network| network.network() <= client);
            list.networks[..after].last().is_some_and(|network| network.contains(&client))
        };
        if self.allow.iter().all(contains) { Ok(()) } else { Err(Failure::NotAllowed) }
    }

    /// Applies `rate_limit` and `basic_auth`, and removes the password from the request.
    pub(crate) fn admit(&self, exchange: &Exchange, client: IpAddr, headers: &mut HeaderMap) -> Result<(), Denied> {
        let shared = exchange.shared();
        let now = exchange.started.saturating_duration_since(shared.started);
        if let Some(rate) = self.rate {
            shared.requests.take(self.id, client, rate, now).map_err(|wait| Denied::until(Failure::RateLimited, wait))?;
        }
        if self.logins.is_empty() {
            return Ok(());
        }
        if self.logins.iter().any(|list| list.digests.is_empty()) {
            return Err(Denied(Failure::NoLogins, None));
        }
        let ask = || Denied(Failure::Unauthorized, Some((WWW_AUTHENTICATE, self.challenge.clone())));
        // A browser sends its first request without a login, and a script may send a token. Neither is a guess.
        let field = headers.remove(AUTHORIZATION).ok_or_else(ask)?;
        let encoded = logins::basic_token(&field).ok_or_else(ask)?;
        // A blocked client gets the same answer for the right password. Otherwise, it could continue to guess.
        let failures = Rate::new(FAILED_LOGIN_INTERVAL, FAILED_LOGIN_BURST);
        let blocked = |wait| Denied::until(Failure::TooManyLogins, wait);
        shared.failed_logins.check(self.id, client, failures, now).map_err(blocked)?;
        if logins::is_in_all(encoded, &self.logins) {
            return Ok(());
        }
        shared.failed_logins.take(self.id, client, failures, now).map_err(blocked)?;
        Err(ask())
    }

    /// The answer to a failed request. It applies `unavailable_page`.
    pub(crate) fn answer(&self, failure: Failure) -> Response<Source> {
        let mut response = failure.response();
        if let Some(page) = self.unavailable_page.as_ref().filter(|_| matches!(failure, Failure::NoInstance)) {
            *response.body_mut() = Source::Local(page.clone());
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
            response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        }
        response
    }

    /// Applies `response_headers` and `compress` to the header of a response. Returns the compression of its body.
    pub(crate) fn finish(&self, head: &request::Parts, reply: &mut response::Parts, source: &Source) -> Option<Box<Gzip>> {
        for (name, value) in &self.headers {
            drop(if value.is_empty() { reply.headers.remove(name) } else { reply.headers.insert(name, value.clone()) });
        }
        let Source::Instance(body, _) = source else { return None };
        self.compress.then(|| Gzip::start(head, reply, body.size_hint().exact()))?
    }

    /// Whether a request that has passed the `earlier` rules has passed the access rules of these too.
    pub(crate) fn are_implied_by(&self, earlier: Option<&Self>) -> bool {
        let (allow, logins) = earlier.map_or_default(|rules| (&rules.allow[..], &rules.logins[..]));
        let was_checked = |new: &Logins| logins.iter().any(|old| (&old.namespace, &old.secret) == (&new.namespace, &new.secret));
        self.allow.iter().all(|list| allow.contains(list)) && self.logins.iter().all(was_checked)
    }

    /// Names a secret that closes the route.
    pub(crate) fn problem(&self, route: &str) -> Option<String> {
        let Logins { namespace, secret, .. } = self.logins.iter().find(|list| list.digests.is_empty())?;
        Some(format!(
            "route {route} is closed, because secret '{namespace}/{secret}' is missing or unusable; run `ring route list`"
        ))
    }
}
