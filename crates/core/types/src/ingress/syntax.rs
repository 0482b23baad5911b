//! The syntax of hosts, paths and URLs of routes.

use std::net::{Ipv4Addr, Ipv6Addr};

use super::RouteTls;

const MAX_HOST: usize = 253;
const MAX_LABEL: usize = 63;
const MAX_PATH: usize = 1024;
const MAX_URL: usize = 2048;
/// The characters of a path segment that need no percent-encoding, apart from letters and digits.
const PATH_SIGNS: &str = "-._~!$&'()+,=:@";

/// Converts a host to lower case and removes its final dot.
pub fn normal_host(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

/// Removes the final slash of a path, unless the path is the root.
pub fn normal_path(path: &str) -> String {
    path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path).to_owned()
}

/// True if the host of a route matches `host`.
pub(crate) fn host_matches(pattern: &str, host: &str) -> bool {
    pattern == host || host.split_once('.').is_some_and(|(_, parent)| pattern.strip_prefix("*.") == Some(parent))
}

/// Checks a host in its normal form, and that it can have this source of certificates.
pub(crate) fn check_host(host: &str, tls: &RouteTls) -> Result<(), &'static str> {
    let name = host.strip_prefix("*.").unwrap_or(host);
    let is_address = host.parse::<Ipv4Addr>().is_ok();
    let is_number = name.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
    Err(if host.contains('/') {
        "a host is a name, not a URL: write only the name, such as shop.example.com, and set path for a prefix"
    } else if host.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok() {
        "a host cannot be an IPv6 address: write a name with an AAAA record"
    } else if host.contains(':') {
        "a host has no port: remove it, and set port to the port of the instances"
    } else if name.contains('*') {
        "a wildcard replaces the whole first part of a name: write it as in *.example.com"
    } else if host.len() > MAX_HOST || name.split('.').any(|label| label.len() > MAX_LABEL) {
        "the host is too long: use at most 253 characters, and 63 between two dots"
    } else if !is_name(name) || (is_number && !is_address) {
        "the host is not a DNS name: write one name with ASCII letters, digits, '-' and '.', such as shop.example.com"
    } else if is_address && *tls != RouteTls::Off {
        "ring selects a certificate by name, so an IP address has none: write a DNS name, or set tls to false"
    } else if *tls == RouteTls::Auto && !name.contains('.') {
        "ring cannot order a certificate for a name without a domain: write the full name, or set tls to false"
    } else {
        return Ok(());
    })
}

fn is_name(name: &str) -> bool {
    name.split('.').all(|label| {
        let valid = label.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        valid && !label.is_empty() && !label.starts_with('-') && !label.ends_with('-')
    })
}

/// Checks a path in its normal form.
pub(crate) fn check_path(path: &str) -> Result<(), &'static str> {
    let segments = path.strip_prefix('/').ok_or("a path starts with '/': write it as in /api")?;
    Err(if path.len() > MAX_PATH {
        "the path is too long: use at most 1024 characters"
    } else if path.contains('*') {
        "a path is a prefix, not a pattern: remove '*', because /api also matches all paths below it"
    } else if !path.chars().all(is_path_character) {
        "a path has no query, parameters or percent-encoding: use only ASCII letters, digits and /-._~!$&'()+,=:@"
    } else if path != "/" && segments.split('/').any(|segment| matches!(segment, "" | "." | "..")) {
        "the path contains '//', or a segment '.' or '..': remove it"
    } else {
        return Ok(());
    })
}

fn is_path_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '/' || PATH_SIGNS.contains(c)
}

/// An absolute HTTP or HTTPS URL without user, query and fragment.
pub(crate) struct Url<'a> {
    pub(crate) https: bool,
    /// In its normal form.
    pub(crate) host: String,
    pub(crate) port: Option<u16>,
    /// Can be empty.
    pub(crate) path: &'a str,
}

impl<'a> Url<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (scheme, rest) = text.split_once("://").filter(|_| text.len() <= MAX_URL)?;
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => (host, Some(port.parse::<u16>().ok()?)),
            _ => (authority, None),
        };
        let host = normal_host(host);
        let address = host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']'));
        let valid = matches!(scheme, "http" | "https")
            && (is_name(&host) || address.is_some_and(|inner| inner.parse::<Ipv6Addr>().is_ok()))
            && port != Some(0)
            && path.chars().all(|c| is_path_character(c) || "%;*".contains(c));
        valid.then_some(Self { https: scheme == "https", host, port, path })
    }
}
