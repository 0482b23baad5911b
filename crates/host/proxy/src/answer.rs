//! Responses of the proxy itself.

use std::fmt;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderValue, Response, StatusCode, Uri};

use crate::body::Source;
use crate::escape;
use crate::instance_tls::TlsFault;
use crate::limits::MAX_TOKEN_BYTES;

/// The reason why a request did not get a complete response from an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    BadRequest,
    BadTarget,
    BadField,
    BadLength,
    BadStream,
    NoProxyHeader,
    BadHost,
    BadPath,
    NullInPath,
    BadBody,
    TooManyFields,
    LargeHeader,
    SlowClient,
    Cancelled,
    NoRoute,
    NotAllowed,
    RateLimited,
    Unauthorized,
    TooManyLogins,
    NoLogins,
    NoInstance,
    NoView,
    Draining,
    Connect,
    Tls(TlsFault),
    Unreachable,
    BadResponse,
    Timeout,
}

impl Failure {
    fn parts(self) -> (StatusCode, &'static str) {
        match self {
            Self::BadRequest => (StatusCode::BAD_REQUEST, "the request is invalid\n"),
            Self::BadTarget => (StatusCode::BAD_REQUEST, "the URL is invalid\n"),
            Self::BadField => (StatusCode::BAD_REQUEST, "a header field is invalid\n"),
            Self::BadLength => (StatusCode::BAD_REQUEST, "the length of the request body is ambiguous\n"),
            Self::BadStream => (StatusCode::BAD_REQUEST, "the HTTP/2 request is invalid or exceeds a limit\n"),
            Self::NoProxyHeader => (StatusCode::BAD_REQUEST, "the PROXY header is missing\n"),
            Self::BadHost => (StatusCode::BAD_REQUEST, "the request needs exactly one valid host\n"),
            Self::BadPath => (StatusCode::BAD_REQUEST, "the path is ambiguous\n"),
            Self::NullInPath => (StatusCode::BAD_REQUEST, "the path contains a null byte (%00)\n"),
            Self::BadBody => (StatusCode::BAD_REQUEST, "the request body is invalid or incomplete\n"),
            Self::TooManyFields => (StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, "the request has too many header fields\n"),
            Self::LargeHeader => (StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, "the request header is too large\n"),
            Self::SlowClient => (StatusCode::REQUEST_TIMEOUT, "the client paused for too long\n"),
            Self::Cancelled => (StatusCode::BAD_REQUEST, "the client cancelled the request\n"),
            Self::NoRoute => (StatusCode::NOT_FOUND, "no route matches this host and path\n"),
            Self::NotAllowed => (StatusCode::FORBIDDEN, "the route does not allow this address\n"),
            Self::RateLimited => (StatusCode::TOO_MANY_REQUESTS, "this address has exceeded the rate limit\n"),
            Self::Unauthorized => (StatusCode::UNAUTHORIZED, "the route needs a valid user and password\n"),
            Self::TooManyLogins => (StatusCode::TOO_MANY_REQUESTS, "this address has sent too many wrong passwords\n"),
            Self::NoLogins => (StatusCode::SERVICE_UNAVAILABLE, "the secret with the logins of the route is unusable\n"),
            Self::NoInstance => (StatusCode::SERVICE_UNAVAILABLE, "the route has no ready instance\n"),
            Self::NoView => (StatusCode::SERVICE_UNAVAILABLE, "the ingress has not received its routes\n"),
            Self::Draining => (StatusCode::SERVICE_UNAVAILABLE, "the ingress process is stopping\n"),
            Self::Tls(fault) => (StatusCode::BAD_GATEWAY, fault.message()),
            Self::Connect => (StatusCode::BAD_GATEWAY, "no instance accepted a connection\n"),
            Self::Unreachable => (StatusCode::BAD_GATEWAY, "the node of the instance is unreachable\n"),
            Self::BadResponse => (StatusCode::BAD_GATEWAY, "the instance sent no valid response\n"),
            Self::Timeout => (StatusCode::GATEWAY_TIMEOUT, "the instance did not answer in time\n"),
        }
    }

    pub(crate) fn message(self) -> &'static str {
        self.parts().1.trim_end()
    }

    pub(crate) fn status(self) -> StatusCode {
        self.parts().0
    }

    /// The last response of a connection, for a request that hyper has not accepted.
    pub(crate) fn http1_response(self, date: &HeaderValue) -> String {
        let ((status, message), date) = (self.parts(), date.to_str().unwrap_or_default());
        let fields =
            format!("content-type: text/plain\r\nconnection: close\r\ncontent-length: {}\r\ndate: {date}", message.len());
        format!("HTTP/1.1 {status}\r\n{fields}\r\n\r\n{message}")
    }

    pub(crate) fn is_server_error(self) -> bool {
        self.parts().0.is_server_error()
    }

    pub(crate) fn response(self) -> Response<Source> {
        let (status, message) = self.parts();
        text(status, message.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message())
    }
}

impl std::error::Error for Failure {}

fn text(status: StatusCode, body: Bytes) -> Response<Source> {
    let mut response = Response::new(Source::Local(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}

pub(crate) fn redirect(mut url: String, query: Option<&str>, escaped: bool) -> Result<Response<Source>, Failure> {
    if let Some(query) = query {
        url.extend(["?", query]);
    }
    if escaped {
        url = escape::percent_encode(&url);
    }
    let mut response = text(StatusCode::PERMANENT_REDIRECT, Bytes::new());
    response.headers_mut().insert(LOCATION, url.try_into().map_err(|_| Failure::BadRequest)?);
    Ok(response)
}

/// Adds a slash to a path. Only browsers get this answer, so its status is one that caches do not store.
pub(crate) fn add_slash(uri: &Uri, escaped: bool) -> Result<Response<Source>, Failure> {
    let mut response = redirect([uri.path(), "/"].concat(), uri.query(), escaped)?;
    *response.status_mut() = StatusCode::FOUND;
    Ok(response)
}

/// The answer to the health check of a load balancer.
pub(crate) fn health(has_view: bool, draining: bool) -> Result<Response<Source>, Failure> {
    match (has_view, draining) {
        (_, true) => Err(Failure::Draining),
        (false, _) => Err(Failure::NoView),
        (true, false) => Ok(text(StatusCode::OK, "ok\n".into())),
    }
}

/// The answer to an HTTP-01 challenge. It repeats the token, so it accepts only base64url.
pub(crate) fn challenge(token: &str, thumbprint: &str) -> Result<Response<Source>, Failure> {
    let base64url = token.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
    if !base64url || !(1..=MAX_TOKEN_BYTES).contains(&token.len()) {
        return Err(Failure::NoRoute);
    }
    Ok(text(StatusCode::OK, format!("{token}.{thumbprint}").into()))
}
