//! Serves the files below `/ui/` with their security and cache headers.

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, Method, header};
use axum::response::{IntoResponse, Redirect, Response};

use super::Dashboard;
use crate::App;
use crate::error::ApiError;
use crate::limit::token_of;

const INDEX: &str = "index.html";
/// The text in the page that each reply replaces with a new nonce.
const NONCE: &str = "__NONCE__";
/// The start of each Content-Security-Policy.
const DENY_ALL: &str = "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

#[derive(Clone, Copy)]
pub struct DashboardFile {
    /// The path below `/ui/`. Names below `assets/` must change with the content.
    pub path: &'static str,
    /// The media type.
    pub content_type: &'static str,
    /// The bytes of the file.
    pub content: &'static [u8],
    /// The compressed bytes.
    pub gzip: Option<&'static [u8]>,
}

impl std::fmt::Debug for DashboardFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DashboardFile").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Dashboard {
    /// The reply to a request for a file. `None` leaves the request to the REST API.
    pub(crate) fn serve_file(&self, app: &App, request: &Request) -> Option<Response> {
        let (path, headers) = (request.uri().path(), request.headers());
        if request.method() != Method::GET && request.method() != Method::HEAD {
            return None;
        }
        if self.serves_browsers && (path == "/ui" || (path == "/" && accepts(headers, header::ACCEPT, "text/html"))) {
            return Some(Redirect::temporary("/ui/").into_response());
        }
        let name = path.strip_prefix("/ui/").map(|name| if name.is_empty() { INDEX } else { name })?;
        let file = self.files.iter().find(|file| file.path == name)?;
        // `ring dashboard` knows only the address of the REST API.
        (self.serves_browsers || token_of(app, request).is_some()).then(|| self.reply(app, file, request))
    }

    fn reply(&self, app: &App, file: &DashboardFile, request: &Request) -> Response {
        let mut reply = Response::builder()
            .header(header::CONTENT_TYPE, file.content_type)
            .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
            .header(header::X_FRAME_OPTIONS, "DENY")
            .header(header::REFERRER_POLICY, "same-origin")
            .header(header::VARY, "accept-encoding")
            .header("cross-origin-opener-policy", "same-origin")
            .header("cross-origin-resource-policy", "same-origin");
        let (policy, cache, body) = if file.path == INDEX {
            let nonce = hex::encode(rand::random::<[u8; 16]>());
            (self.policy(app, &nonce), "no-store", Body::from(String::from_utf8_lossy(file.content).replace(NONCE, &nonce)))
        } else {
            let gzip = file.gzip.filter(|_| accepts(request.headers(), header::ACCEPT_ENCODING, "gzip"));
            if gzip.is_some() {
                reply = reply.header(header::CONTENT_ENCODING, "gzip");
            }
            let cache = if file.path.starts_with("assets/") { "max-age=31536000, immutable" } else { "no-cache" };
            (DENY_ALL.to_owned(), cache, Body::from(gzip.unwrap_or(file.content)))
        };
        let body = if request.method() == Method::HEAD { Body::empty() } else { body };
        let reply = reply.header(header::CONTENT_SECURITY_POLICY, policy).header(header::CACHE_CONTROL, cache);
        reply.body(body).unwrap_or_else(|error| ApiError::internal(error).into_response())
    }

    /// The Content-Security-Policy of the page.
    fn policy(&self, app: &App, nonce: &str) -> String {
        let mut origins = vec!["'self'".to_owned()];
        origins.extend(self.peers(app).into_iter().map(|peer| peer.url));
        format!(
            "{DENY_ALL}; script-src 'self'; style-src 'self' 'nonce-{nonce}'; img-src 'self'; font-src 'self'; connect-src {}",
            origins.join(" ")
        )
    }
}

/// Whether a header lists `wanted` with a weight above zero.
fn accepts(headers: &HeaderMap, name: header::HeaderName, wanted: &str) -> bool {
    let lines = headers.get_all(name).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).any(|item| {
        let (value, parameter) = item.split_once(';').unwrap_or((item, ""));
        let weight = parameter.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
        value.trim().eq_ignore_ascii_case(wanted) && weight.is_none_or(|weight| weight > 0.0)
    })
}
