//! Checks the rules of a route and its TLS to instances.

use std::collections::BTreeSet;

use crate::ingress::syntax::check_host;
use crate::ingress::{RateLimit, RouteDefinition, RouteRules, RouteTls};
use crate::{Name, Rule, Span};

/// The size of all names and values in `response_headers`.
const MAX_HEADER_BYTES: usize = 16 << 10;
/// The fields that describe the connection or the bytes of the body.
const FRAMING: [&str; 10] = [
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// The field below the route, the broken rule and the message.
pub(super) type Mistake = (&'static str, Rule, String);

pub(super) fn mistakes(route: &RouteDefinition) -> Vec<Mistake> {
    let mut found = Vec::new();
    for (name, field) in route.required_secrets() {
        if let Err(error) = Name::new(name) {
            found.push((field, Rule::Invalid, format!("the name {error}: write the name of a secret in this namespace")));
        }
    }
    if route.rules.allow.len() > RouteRules::MAX_NETWORKS {
        let (count, limit) = (route.rules.allow.len(), RouteRules::MAX_NETWORKS);
        found.push(("allow", Rule::TooMany, format!("allow has {count} entries: list at most {limit}, or use larger networks")));
    }
    if route.rules.basic_auth.is_some() && route.tls != RouteTls::Off && !route.https_redirect {
        let message = "browsers would send the password without TLS: remove https_redirect";
        found.push(("basic_auth", Rule::Mismatch, message.to_owned()));
    }
    if let Some(size) = route.rules.unavailable_page.as_ref().map(String::len).filter(|size| *size > RouteRules::MAX_PAGE_BYTES) {
        let message = format!("the page has {size} bytes: write at most 32 KiB, and load pictures from another host");
        found.push(("unavailable_page", Rule::Length, message));
    }
    found.extend(route.rules.rate_limit.iter().flat_map(rate_limit));
    found.extend(headers(&route.rules));
    found.extend(server_name(route));
    found
}

fn rate_limit(limit: &RateLimit) -> Vec<Mistake> {
    let mut found = Vec::new();
    for (field, value) in [("rate_limit.requests", Some(limit.requests)), ("rate_limit.burst", limit.burst)] {
        if let Some(value) = value.filter(|value| !(1..=RateLimit::MAX_REQUESTS).contains(value)) {
            found.push((field, Rule::Range, format!("{value} is out of range: write 1 to {}", RateLimit::MAX_REQUESTS)));
        }
    }
    if limit.per < Span::seconds(1) || limit.per > RateLimit::MAX_PERIOD {
        found.push(("rate_limit.per", Rule::Range, "per is out of range: write a duration from 1s to 24h".to_owned()));
    }
    found
}

fn headers(rules: &RouteRules) -> Vec<Mistake> {
    let (all, limit) = (&rules.response_headers, RouteRules::MAX_HEADERS);
    if all.len() > limit || all.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > MAX_HEADER_BYTES {
        return vec![("response_headers", Rule::TooMany, format!("write at most {limit} fields, with 16 KiB together"))];
    }
    let is_token =
        |name: &str| !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b));
    let mut seen = BTreeSet::new();
    let problems = all.iter().filter_map(|(name, value)| {
        let lower = name.to_ascii_lowercase();
        let problem = if !is_token(name) {
            "is not the name of a header: use only ASCII letters, digits and '-'"
        } else if FRAMING.contains(&lower.as_str()) {
            "describes the connection or the encoding, which the ingress manages: remove it"
        } else if lower == "set-cookie" && !value.is_empty() {
            "would replace all cookies of the instances: let the program set the cookie"
        } else if !seen.insert(lower) {
            "appears twice, because names ignore case: remove one of them"
        } else if !value.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\t')) || value.trim() != value {
            "has an invalid value: write one line of ASCII without spaces at its ends, in YAML with `>-` instead of `>` or `|`"
        } else {
            return None;
        };
        Some(("response_headers", Rule::Invalid, format!("'{}' {problem}", name.escape_debug())))
    });
    problems.collect()
}

fn server_name(route: &RouteDefinition) -> Option<Mistake> {
    let tls = route.backend_tls()?;
    let written = route.instance_tls.as_ref()?.server_name.as_deref();
    let (rule, message) = if written.is_some_and(|name| name.contains('*') || check_host(name, &RouteTls::Off).is_err()) {
        (Rule::Invalid, "server_name is not a DNS name: write a name from the certificate of the instances")
    } else if tls.ca.is_some() && tls.server_name.is_none() {
        (Rule::Required, "the host is no single name: set server_name to a name from the certificate of the instances")
    } else {
        return None;
    };
    Some(("instance_tls.server_name", rule, message.to_owned()))
}
