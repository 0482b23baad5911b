//! Requests a random token from one address of a host, and follows redirects as ACME services do.
//!
//! Users choose the names and the redirects. So each request has the path of the token and one of two ports, and no part of a
//! response except its status leaves this module.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use reqwest::header::{CONNECTION, LOCATION};
use reqwest::{Response, StatusCode, Url};
use ring_api::tls::{CertificatePolicy, PresentedChain};
use ring_types::ingress::CHALLENGE_PATH;

use crate::acme::account_key::base64url;
use crate::acme::transport::{builder, read_body};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// For all requests and lookups of one address.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(20);
/// The limit of Let's Encrypt.
const MAX_REDIRECTS: usize = 10;
const MAX_BODY: usize = 1024;

/// The ports for HTTP and HTTPS. Only tests use others than [`Ports::STANDARD`].
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    pub(crate) http: u16,
    pub(crate) https: u16,
}

impl Ports {
    pub(crate) const STANDARD: Self = Self { http: 80, https: 443 };
}

/// Messages list the answers in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    /// The status of a response without the token.
    Wrong(u16),
    /// The status of such a response after a redirect, or None if the target does not answer.
    WrongTarget(Option<u16>),
    /// A redirect that the leader does not follow, with the reason.
    BadRedirect(&'static str),
    Silent,
    Skipped,
    Correct,
}

/// The host has no valid certificate before its first order, so ACME services accept any.
#[derive(Debug)]
struct AnyCertificate;

impl CertificatePolicy for AnyCertificate {
    fn judge(&self, _: &PresentedChain<'_>) -> Result<(), rustls::Error> {
        Ok(())
    }
}

pub(crate) async fn resolve(host: &str) -> BTreeSet<IpAddr> {
    match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host.to_owned(), Ports::STANDARD.http))).await {
        Ok(Ok(found)) => found.map(|address| address.ip().to_canonical()).collect(),
        _ => BTreeSet::new(),
    }
}

/// Users choose the names, and cloud providers serve credentials at link-local addresses.
pub(crate) fn is_forbidden(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_unspecified() || v4.is_multicast() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local() || v6.is_unspecified() || v6.is_multicast(),
    }
}

/// 0 for this host, 1 for a private network, and 2 for the internet.
fn reach(address: IpAddr) -> u8 {
    match address.to_canonical() {
        address if address.is_loopback() => 0,
        // 100.64.0.0/10 is the shared address space.
        IpAddr::V4(v4) if v4.is_private() || (v4.octets()[0] == 100 && v4.octets()[1] & 0xc0 == 64) => 1,
        IpAddr::V6(v6) if v6.is_unique_local() => 1,
        _ => 2,
    }
}

pub(crate) fn is_public(address: IpAddr) -> bool {
    reach(address) == 2
}

/// A redirect never leads from a public server into a private network, or from another host to the leader's own.
pub(crate) fn may_redirect(from: IpAddr, to: IpAddr) -> bool {
    !is_forbidden(to) && reach(to) >= reach(from)
}

pub(crate) async fn probe(address: IpAddr, ports: Ports, host: &str, thumbprint: &str) -> Answer {
    if is_forbidden(address) {
        return Answer::Skipped;
    }
    let answer = tokio::time::timeout(TOTAL_TIMEOUT, Box::pin(follow(address, ports, host, thumbprint))).await;
    answer.unwrap_or(Answer::WrongTarget(None))
}

async fn follow(first: IpAddr, ports: Ports, host: &str, thumbprint: &str) -> Answer {
    let token = base64url(rand::random::<[u8; 32]>());
    let Ok(mut url) = Url::parse(&format!("http://{host}:{}{CHALLENGE_PATH}{token}", ports.http)) else { return Answer::Skipped };
    let mut addresses = vec![first];
    for redirects in 0..=MAX_REDIRECTS {
        let wrong = |status: Option<u16>| match redirects {
            0 => status.map_or(Answer::Silent, Answer::Wrong),
            _ => Answer::WrongTarget(status),
        };
        let Some(response) = get(&url, &addresses).await else { return wrong(None) };
        let status = response.status();
        if !matches!(status.as_u16(), 301..=303 | 307 | 308) {
            let expected = format!("{token}.{thumbprint}");
            let body = read_body(response, MAX_BODY).await.ok().flatten().unwrap_or_default();
            let is_correct = status == StatusCode::OK && body.trim_ascii_end() == expected.as_bytes();
            return if is_correct { Answer::Correct } else { wrong(Some(status.as_u16())) };
        }
        let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
        url = match target(&url, location, ports) {
            Ok(target) => target,
            Err(reason) => return Answer::BadRedirect(reason),
        };
        addresses = match url.domain() {
            // The caller tests the other addresses of the host.
            Some(name) if name != host => resolve(name).await.into_iter().filter(|to| may_redirect(first, *to)).collect(),
            _ => vec![first],
        };
        if addresses.is_empty() {
            return Answer::BadRedirect("to a name without a public address");
        }
    }
    Answer::BadRedirect("in a loop")
}

/// The URL of a redirect, or the reason against it.
pub(crate) fn target(from: &Url, location: Option<&str>, ports: Ports) -> Result<Url, &'static str> {
    let url = location.and_then(|text| from.join(text).ok()).ok_or("without a valid URL")?;
    let has_port = url.port_or_known_default().is_some_and(|port| [ports.http, ports.https].contains(&port));
    if !matches!(url.scheme(), "http" | "https") || !has_port {
        Err("to another port than 80 and 443")
    } else if url.domain().is_none() {
        Err("to an IP address")
    } else if url.path() != from.path() || url.query().is_some() || !url.username().is_empty() || url.password().is_some() {
        // Ingress nodes answer only at this path.
        Err("to another path")
    } else {
        Ok(url)
    }
}

async fn get(url: &Url, addresses: &[IpAddr]) -> Option<Response> {
    // The client gets the addresses, so that no second lookup can lead to an unchecked one.
    let addresses: Vec<_> = addresses.iter().map(|ip| SocketAddr::new(*ip, 0)).collect();
    let client = builder(|_| AnyCertificate).resolve_to_addrs(url.domain()?, &addresses).build().ok()?;
    client.get(url.clone()).header(CONNECTION, "close").timeout(REQUEST_TIMEOUT).send().await.ok()
}
