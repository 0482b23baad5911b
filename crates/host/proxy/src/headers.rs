//! Checks header fields, and removes those that apply to only one connection.

use std::borrow::Cow;
use std::net::Ipv6Addr;

use http::header::{CONNECTION, CONTENT_LENGTH, COOKIE, HOST, TE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Version};

use crate::answer::Failure;
use crate::forwarded::{self, Sender};
use crate::limits::MAX_HEADER_FIELDS;

/// The removed fields of a request that the proxy passes on.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wishes {
    pub(crate) websocket: bool,
    pub(crate) trailers: bool,
}

/// The items of a field with a list.
pub(crate) fn tokens<'a>(headers: &'a HeaderMap, name: &HeaderName) -> impl DoubleEndedIterator<Item = &'a [u8]> + use<'a> {
    headers.get_all(name).into_iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

pub(crate) fn has_token(headers: &HeaderMap, name: &HeaderName, token: &str) -> bool {
    tokens(headers, name).any(|item| item.eq_ignore_ascii_case(token.as_bytes()))
}

fn is_repeated(headers: &HeaderMap, name: &HeaderName) -> bool {
    // The lengths differ only if some field is repeated, which saves the search for most requests.
    headers.len() > headers.keys_len() && headers.get_all(name).iter().nth(1).is_some()
}

/// Replaces the lines of a field with one line.
pub(crate) fn join(headers: &mut HeaderMap, name: &HeaderName, separator: &[u8]) {
    if is_repeated(headers, name) {
        let lines: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
        if let Ok(line) = HeaderValue::try_from(lines.join(separator)) {
            headers.insert(name, line);
        }
    }
}

/// The host of a request with its port. The authority of the target has precedence.
pub(crate) fn authority(head: &Parts) -> Option<HeaderValue> {
    let field = head.headers.get(HOST);
    match head.uri.authority().map(http::uri::Authority::as_str) {
        _ if is_repeated(&head.headers, &HOST) => None,
        Some(target) => {
            let differs = field.is_some_and(|field| !field.as_bytes().eq_ignore_ascii_case(target.as_bytes()));
            if differs && head.version == Version::HTTP_2 { None } else { target.try_into().ok() }
        }
        None => field.cloned(),
    }
}

/// The name in an authority: in lowercase, without port and final dot.
pub(crate) fn host_name(authority: &HeaderValue) -> Option<Cow<'_, str>> {
    let text = str::from_utf8(authority.as_bytes()).ok()?;
    let digits = text.bytes().rev().take_while(u8::is_ascii_digit).count();
    let name = text[..text.len() - digits].strip_suffix(':').unwrap_or(text);
    if let Some(address) = name.strip_prefix('[') {
        return address.strip_suffix(']')?.parse::<Ipv6Addr>().is_ok().then_some(Cow::Borrowed(name));
    }
    let name = name.strip_suffix('.').unwrap_or(name);
    if !(1..=253).contains(&name.len()) || name.starts_with('.') {
        return None;
    }
    let is_plain = |name: &str| name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_'));
    if is_plain(name) {
        Some(name.into())
    } else {
        Some(name.to_ascii_lowercase()).filter(|lower| is_plain(lower)).map(Cow::Owned)
    }
}

fn is_hop_by_hop(name: &str) -> bool {
    matches!(
        name,
        "connection"
            | "keep-alive"
            | "proxy-connection"
            | "proxy-authenticate"
            | "proxy-authorization"
            | "te"
            | "transfer-encoding"
            | "upgrade"
            | "http2-settings"
    )
}

/// The proxy answers `Expect` itself. CGI programs read `Proxy` as their setting `HTTP_PROXY`, and `_` as `-`.
fn is_withheld(name: &str, sender: Sender<'_>) -> bool {
    is_hop_by_hop(name)
        || matches!(name, "expect" | "proxy" | "content_length" | "transfer_encoding")
        || (forwarded::describes_client(name) && !sender.may_set(name))
}

/// Removes the selected fields, and those that `Connection` lists.
fn remove(headers: &mut HeaderMap, selected: impl Fn(&str) -> bool) {
    let listed = tokens(headers, &CONNECTION).filter(|token| !token.eq_ignore_ascii_case(b"keep-alive"));
    let mut names: Vec<_> = listed.filter_map(|token| HeaderName::from_bytes(token).ok()).collect();
    headers.remove(CONNECTION);
    names.extend(headers.keys().filter(|name| selected(name.as_str())).cloned());
    for name in names {
        headers.remove(name);
    }
}

/// hyper decodes only one level of chunks, so the next peer would misread any other transfer coding.
fn has_other_coding(headers: &HeaderMap) -> bool {
    tokens(headers, &TRANSFER_ENCODING).enumerate().any(|(index, coding)| index > 0 || !coding.eq_ignore_ascii_case(b"chunked"))
}

pub(crate) fn clean_request(head: &mut Parts, has_body: bool, sender: Sender<'_>) -> Result<Wishes, Failure> {
    let headers = &mut head.headers;
    if head.version == Version::HTTP_2 {
        // HTTP/2 may split the cookies into several fields, but HTTP/1.1 allows only one (RFC 9113, section 8.2.3).
        join(headers, &COOKIE, b"; ");
    }
    if headers.len() > MAX_HEADER_FIELDS {
        return Err(Failure::TooManyFields);
    }
    if head.method == Method::CONNECT || !head.uri.path().starts_with('/') || is_repeated(headers, &CONTENT_LENGTH) {
        return Err(Failure::BadRequest);
    }
    if !headers.keys().any(|name| is_withheld(name.as_str(), sender)) {
        return Ok(Wishes::default());
    }
    if has_other_coding(headers) {
        return Err(Failure::BadRequest);
    }
    let can_upgrade = head.version == Version::HTTP_11 && head.method == Method::GET && !has_body;
    let websocket = can_upgrade && has_token(headers, &UPGRADE, "websocket") && has_token(headers, &CONNECTION, "upgrade");
    let trailers = has_token(headers, &TE, "trailers");
    remove(headers, |name| is_withheld(name, sender));
    Ok(Wishes { websocket, trailers })
}

/// Some servers merge the trailers of a request into its header.
pub(crate) fn clean_trailers(trailers: &mut HeaderMap) {
    remove(trailers, |name| is_withheld(name, Sender::Client) || matches!(name, "host" | "content-length"));
}

pub(crate) fn clean_response(headers: &mut HeaderMap) -> Result<(), Failure> {
    // For most responses, one pass replaces all searches below.
    let is_usual = |(name, value): (&HeaderName, &HeaderValue)| {
        if name == CONNECTION { value == "keep-alive" } else { !is_hop_by_hop(name.as_str()) }
    };
    if headers.len() == headers.keys_len() && headers.iter().all(is_usual) {
        headers.remove(CONNECTION);
        return Ok(());
    }
    if headers.contains_key(TRANSFER_ENCODING) {
        if has_other_coding(headers) {
            return Err(Failure::BadResponse);
        }
        // The chunks determine the length. A client that used `Content-Length` instead would misread the next response.
        headers.remove(CONTENT_LENGTH);
    } else if is_repeated(headers, &CONTENT_LENGTH) {
        headers.remove(CONTENT_LENGTH);
    }
    remove(headers, is_hop_by_hop);
    Ok(())
}

pub(crate) fn add_websocket(headers: &mut HeaderMap) {
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
}
