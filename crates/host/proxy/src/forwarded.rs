//! The header fields that describe the client to an instance.

use std::io;
use std::net::{IpAddr, SocketAddr};

use http::{HeaderMap, HeaderName, HeaderValue};

use crate::headers;
use crate::table::Table;

static FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
static HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
static PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
static REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");
pub(crate) static PREFIX: HeaderName = HeaderName::from_static("x-forwarded-prefix");

/// Whether only a trusted proxy may send a field. Some servers read all punctuation in a name as the same character.
pub(crate) fn describes_client(name: &str) -> bool {
    let plain = name.bytes().map(|byte| if byte.is_ascii_alphanumeric() { byte } else { b'-' });
    name == "forwarded" || (name.starts_with('x') && (plain.clone().eq(*b"x-real-ip") || plain.take(11).eq(*b"x-forwarded")))
}

/// The sender of a request.
#[derive(Clone, Copy)]
pub(crate) enum Sender<'a> {
    Client,
    /// A trusted proxy, with the additional fields that it sets.
    Proxy(&'a [String]),
}

impl Sender<'_> {
    /// Whether the sender may set a field that describes the client. A proxy passes on all fields that it does not set itself, so
    /// the client would choose their values.
    pub(crate) fn may_set(self, name: &str) -> bool {
        let Self::Proxy(additional) = self else { return false };
        matches!(name, "x-forwarded-for" | "x-forwarded-proto" | "x-forwarded-port") || additional.iter().any(|one| one == name)
    }
}

/// The ends of a client connection, with their header values.
pub(crate) struct Peer {
    pub(crate) source: SocketAddr,
    pub(crate) destination: SocketAddr,
    pub(crate) tls: bool,
    pub(crate) address: HeaderValue,
    port: HeaderValue,
    proto: HeaderValue,
}

impl Peer {
    pub(crate) fn new(mut source: SocketAddr, mut destination: SocketAddr, tls: bool) -> io::Result<Self> {
        source.set_ip(source.ip().to_canonical());
        destination.set_ip(destination.ip().to_canonical());
        let address = source.ip().to_string().try_into().map_err(io::Error::other)?;
        let proto = HeaderValue::from_static(if tls { "https" } else { "http" });
        Ok(Self { source, destination, tls, address, port: destination.port().into(), proto })
    }

    /// Adds the missing fields to a cleaned header. `origin` is the client of a trusted proxy.
    pub(crate) fn describe(&self, headers: &mut HeaderMap, origin: Option<HeaderValue>) {
        if headers.append(&FOR, self.address.clone()) {
            headers::join(headers, &FOR, b", ");
        }
        let offloaded = *headers.entry(&PROTO).or_insert_with(|| self.proto.clone()) == "https" && !self.tls;
        headers.entry(&PORT).or_insert_with(|| if offloaded { HeaderValue::from_static("443") } else { self.port.clone() });
        if let Some(authority) = headers.get(http::header::HOST).cloned() {
            headers.entry(&HOST).or_insert(authority);
        }
        headers.entry(&REAL_IP).or_insert_with(|| origin.unwrap_or_else(|| self.address.clone()));
    }
}

/// Whether a trusted proxy has received the request with TLS. The header must be cleaned.
pub(crate) fn was_https(headers: &HeaderMap) -> bool {
    let is_secure = |proto: &[u8]| proto.eq_ignore_ascii_case(b"https") || proto.eq_ignore_ascii_case(b"wss");
    headers::tokens(headers, &PROTO).next().is_some_and(is_secure)
}

/// The client of a trusted proxy: the last address that is not trusted. The client can invent all earlier addresses.
pub(crate) fn origin(headers: &HeaderMap, table: &Table) -> Option<IpAddr> {
    let mut origin = None;
    for token in headers::tokens(headers, &FOR).rev() {
        let Some(address) = str::from_utf8(token).ok().and_then(parse_address) else { break };
        origin = Some(address);
        if !table.trusts(address) {
            break;
        }
    }
    origin
}

/// Some load balancers add the port of the client, and not all of them put an IPv6 address in brackets.
fn parse_address(text: &str) -> Option<IpAddr> {
    let parse =
        |text: &str| text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text).parse::<IpAddr>().ok();
    let without_port = || text.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    parse(text).or_else(|| parse(without_port()?.0)).map(|address| address.to_canonical())
}
