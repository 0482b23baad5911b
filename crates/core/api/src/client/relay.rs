//! Forwards the requests of a browser to the control nodes, for `ring dashboard`.

use bytes::Bytes;
use reqwest::header::{self, HeaderMap};
use reqwest::{Method, Response};
use tokio::time::timeout;

use super::error::{ClientError, Failure};
use super::exec::prevent_retry;
use super::send::{AttemptError, Request, connection_error};
use super::{Client, build_http, http_builder};
use crate::IDEMPOTENCY_KEY;
use crate::errors::ErrorCode;
use crate::problem::Problem;

/// The forwarded request headers. All others, such as cookies, stay on this host.
const HEADERS: &[&str] = &[
    "accept",
    "accept-encoding",
    "content-type",
    crate::ACCEPT_HEADER,
    IDEMPOTENCY_KEY,
    "last-event-id",
    "sec-websocket-key",
    "sec-websocket-protocol",
    "sec-websocket-version",
    "upgrade",
];

/// Sends any request with the token, trust and retries of a client. It is not a stable interface.
#[derive(Clone)]
pub struct Relay(Client);

impl Relay {
    /// Creates a relay. It uses HTTP/1.1, which WebSockets require.
    pub fn new(client: Client) -> Result<Self, ClientError> {
        let tls = client.tls.config(&[b"http/1.1"])?;
        let http = build_http(http_builder(client.timeouts).http1_only().tls_backend_preconfigured(tls))?;
        Ok(Self(Client { http, ..client }))
    }

    /// Returns the first successful reply, with an unread body. `target` is the path with the query.
    ///
    /// All attempts of a change have the same idempotency key. An upgrade is repeated only if its command cannot have started.
    pub async fn send(&self, method: Method, target: &str, headers: &HeaderMap, body: Bytes) -> Result<Response, ClientError> {
        let (request, headers) = (Request::new(method, target), forwarded(headers));
        self.0.retry(|index| self.attempt(&request, &headers, body.clone(), index)).await
    }

    async fn attempt(
        &self,
        request: &Request<'_>,
        headers: &HeaderMap,
        body: Bytes,
        index: usize,
    ) -> Result<Response, AttemptError> {
        let (host, url) = self.0.host_and_url(index, request.path)?;
        // With `//` or `..`, the token would reach another host, or a path that the caller has not checked.
        if request.path.split('?').next() != Some(url.path()) {
            let problem = Problem::new(ErrorCode::RequestPath, "the path is not in its normal form");
            return Err(AttemptError::Final(ClientError::Problem(Box::new(problem))));
        }
        let is_upgrade = headers.contains_key(header::UPGRADE);
        if is_upgrade || request.method != Method::GET {
            self.0.confirm_format(index).await?;
        }
        let builder = self.0.request_builder(request, url).headers(headers.clone()).body(body);
        let reason = match timeout(self.0.timeouts.attempt, builder.send()).await {
            Ok(Ok(response)) if is_upgrade => return prevent_retry(self.0.check_response(&host, response).await),
            Ok(Ok(response)) => return self.0.check_response(&host, response).await,
            Ok(Err(error)) if error.is_connect() || !is_upgrade => return Err(connection_error(&host, &error)),
            Ok(Err(error)) => ring_types::with_causes(&error),
            Err(_) => "no answer in time".to_owned(),
        };
        if is_upgrade {
            return Err(AttemptError::Final(ClientError::Broken { host, reason }));
        }
        Err(AttemptError::Unreachable(Failure { host, reason }))
    }
}

fn forwarded(headers: &HeaderMap) -> HeaderMap {
    let allowed = headers.iter().filter(|(name, _)| HEADERS.contains(&name.as_str()));
    let mut forwarded: HeaderMap = allowed.map(|(name, value)| (name.clone(), value.clone())).collect();
    if forwarded.contains_key(header::UPGRADE) {
        forwarded.insert(header::CONNECTION, header::HeaderValue::from_static("upgrade"));
    }
    forwarded
}
