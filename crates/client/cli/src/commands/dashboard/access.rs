//! Admits one browser to the proxy. Other users of the host and other web pages can also reach its port.

use std::sync::atomic::{AtomicBool, Ordering};

use hyper::header::{self, HeaderMap};
use ring_api::DASHBOARD_HEADER;
use sha2::{Digest, Sha256};

/// The path that exchanges the secret for the cookie.
pub(super) const OPEN_PATH: &str = "/open";

pub(super) struct Access {
    port: u16,
    /// The query of the printed URL.
    secret: String,
    /// `NAME=VALUE` of the cookie.
    cookie: String,
    is_exchanged: AtomicBool,
    is_logged_out: AtomicBool,
}

impl Access {
    /// Also returns the URL for the user.
    pub(super) fn new(port: u16) -> (Self, String) {
        let random = || hex::encode(rand::random::<[u8; 16]>());
        let (secret, cookie) = (format!("secret={}", random()), format!("ring-proxy-{port}={}", random()));
        let url = format!("http://127.0.0.1:{port}{OPEN_PATH}?{secret}");
        (Self { port, secret, cookie, is_exchanged: AtomicBool::new(false), is_logged_out: AtomicBool::new(false) }, url)
    }

    /// Checks `Host` and `Origin`. The DNS name of another web page can resolve to loopback.
    pub(super) fn is_own_origin(&self, headers: &HeaderMap) -> bool {
        let Some(host) = headers.get(header::HOST).and_then(|host| host.to_str().ok()) else { return false };
        let (name, port) = host.split_once(':').unwrap_or((host, "80"));
        matches!(name, "127.0.0.1" | "localhost")
            && port.parse::<u16>() == Ok(self.port)
            && headers
                .get(header::ORIGIN)
                .is_none_or(|origin| origin.as_bytes().strip_prefix(b"http://") == Some(host.as_bytes()))
    }

    /// Returns the value of `Set-Cookie`, for the first request with the secret and for the admitted browser.
    pub(super) fn exchange(&self, query: &str, headers: &HeaderMap) -> Option<String> {
        let is_first = is_same(query.as_bytes(), &self.secret) && !self.is_exchanged.swap(true, Ordering::Relaxed);
        (is_first || self.has_cookie(headers)).then(|| format!("{}; Path=/; HttpOnly; SameSite=Strict", self.cookie))
    }

    /// Whether a request of the own origin may use the API. A WebSocket has an `Origin` instead of the header.
    pub(super) fn allows_api(&self, headers: &HeaderMap) -> bool {
        let is_websocket = headers.contains_key(header::UPGRADE) && headers.contains_key(header::ORIGIN);
        self.has_cookie(headers) && (is_websocket || headers.get(DASHBOARD_HEADER).is_some_and(|value| value == "1"))
    }

    pub(super) fn log_out(&self) {
        self.is_logged_out.store(true, Ordering::Relaxed);
    }

    fn has_cookie(&self, headers: &HeaderMap) -> bool {
        let mut pairs = headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        !self.is_logged_out.load(Ordering::Relaxed) && pairs.any(|pair| is_same(pair.trim_ascii(), &self.cookie))
    }
}

/// Compares hashes, so that the duration reveals nothing about the secret.
fn is_same(given: &[u8], secret: &str) -> bool {
    Sha256::digest(given) == Sha256::digest(secret)
}
