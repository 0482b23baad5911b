//! The cookie of a dashboard session. It becomes a bearer token before all other steps, so both have the same checks.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderMap, HeaderValue, Method, header};
use ring_api::DASHBOARD_HEADER;

use super::{Dashboard, TokenSealer};
use crate::App;

/// Marks a request whose token comes from the cookie.
#[derive(Clone, Copy)]
pub(crate) struct CookieSession;

/// Whether the request has the header of the dashboard. Pages of other origins cannot send it, because the API allows no CORS.
pub(crate) fn has_header(headers: &HeaderMap) -> bool {
    headers.get(DASHBOARD_HEADER).is_some_and(|value| value == "1")
}

impl Dashboard {
    /// Adds the token of a valid cookie to the request. Returns the headers for the reply.
    pub(crate) fn apply_cookie(&self, app: &App, request: &mut Request) -> HeaderMap {
        let mut reply = HeaderMap::new();
        let Some(authorization) = self.authorization(app, request) else { return reply };
        request.headers_mut().insert(header::AUTHORIZATION, authorization);
        request.extensions_mut().insert(CookieSession);
        reply.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        reply.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        // A logout removes the cookie even if the cluster has no quorum for the revocation.
        if request.method() == Method::DELETE
            && request.uri().path() == "/session"
            && let Ok(removal) = HeaderValue::try_from(format!("{}; Max-Age=0", self.set_cookie(app, "")))
        {
            reply.insert(header::SET_COOKIE, removal);
        }
        reply
    }

    /// The value of the header `Set-Cookie`.
    pub(crate) fn set_cookie(&self, app: &App, value: &str) -> String {
        let secure = if self.has_tls { "; Secure" } else { "" };
        format!("{}={value}; Path=/; HttpOnly; SameSite=Strict{secure}", self.cookie_name(app))
    }

    /// All ports of a host share their cookies, so the name contains the cluster.
    fn cookie_name(&self, app: &App) -> String {
        format!("{}ring-{}", if self.has_tls { "__Host-" } else { "" }, app.cluster)
    }

    fn authorization(&self, app: &App, request: &Request) -> Option<HeaderValue> {
        let headers = request.headers();
        // A browser can also send the password of a reverse proxy in this header.
        let has_token = headers.get(header::AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"Bearer "));
        if has_token || !self.serves_browsers || !(has_header(headers) || self.is_own_websocket(request)) {
            return None;
        }
        let ConnectInfo(from) = request.extensions().get::<ConnectInfo<SocketAddr>>()?;
        let (sealer, name) = (TokenSealer::new(&app.secret, from.ip()).ok()?, self.cookie_name(app));
        // Cookies of other programs can contain any bytes.
        let pairs = headers.get_all(header::COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
        let mut cookies = pairs.filter_map(|pair| std::str::from_utf8(pair).ok()?.trim().split_once('='));
        let token = sealer.open_cookie(cookies.find(|(key, _)| *key == name)?.1)?;
        let mut value = HeaderValue::try_from(format!("Bearer {token}")).ok()?;
        value.set_sensitive(true);
        Some(value)
    }

    /// A page cannot add headers to a WebSocket. The browser sends the origin of the page instead.
    fn is_own_websocket(&self, request: &Request) -> bool {
        let text = |name: header::HeaderName| request.headers().get(name).and_then(|value| value.to_str().ok());
        let Some((scheme, host)) = text(header::ORIGIN).and_then(|origin| origin.split_once("://")) else { return false };
        request.method() == Method::GET
            && text(header::UPGRADE).is_some_and(|protocol| protocol.eq_ignore_ascii_case("websocket"))
            // A reverse proxy can add TLS to a plain listener.
            && (scheme == "https" || (scheme == "http" && !self.has_tls))
            && text(header::HOST) == Some(host)
    }
}
