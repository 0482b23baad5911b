//! HTTP requests to the ACME service.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{RETRY_AFTER, USER_AGENT};
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use reqwest::{Client, ClientBuilder};
use ring_api::client::{Route, http_client};
use ring_api::tls::{CertificatePolicy, System, authorities, client_config};
use ring_types::Span;
use rustls::crypto::CryptoProvider;

use crate::acme::failure::{Failure, problem_type};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Largest response body, in bytes.
const MAX_BODY: usize = 64 << 10;
/// The longest rate limit of Let's Encrypt lasts one week.
const MAX_RETRY_AFTER_SECONDS: u64 = 7 * 86_400;
/// The shortest delay after an error with `Retry-After`.
const MIN_ERROR_DELAY: Span = Span::seconds(5);

tokio::task_local! {
    /// instant-acme does not pass this header on, and all attempts share one client.
    static LAST_RETRY_AFTER: Cell<Option<Span>>;
}

/// Runs requests that need [`last_retry_after`].
pub(crate) async fn with_retry_after<T>(requests: impl Future<Output = T>) -> T {
    LAST_RETRY_AFTER.scope(Cell::new(None), requests).await
}

/// The `Retry-After` of the latest successful response inside [`with_retry_after`].
pub(crate) fn last_retry_after() -> Option<Span> {
    LAST_RETRY_AFTER.try_with(Cell::get).ok().flatten()
}

/// Builds a client that trusts the authorities of the system and those in `acme_ca`.
pub(crate) fn client(acme_ca: Option<&str>) -> Result<Client, Failure> {
    let roots = acme_ca.map(|pem| authorities(pem.as_bytes())).transpose();
    let roots = roots.map_err(|error| Failure::unusable_service(format!("acme_ca: {error}")))?.unwrap_or_default();
    builder(|provider| System::new(&roots, provider)).build().map_err(Failure::internal)
}

/// Prepares a client that uses no proxy and no redirects.
pub(crate) fn builder<P: CertificatePolicy + 'static>(policy: impl FnOnce(&Arc<CryptoProvider>) -> P) -> ClientBuilder {
    http_client(Route::Direct)
        .tls_backend_preconfigured(client_config(policy))
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
}

/// Reads a body. None means that it has more than `limit` bytes.
pub(crate) async fn read_body(mut response: reqwest::Response, limit: usize) -> reqwest::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > limit {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}

/// Sends requests over the network.
pub(crate) struct NetworkClient(pub(crate) Client);

impl HttpClient for NetworkClient {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let client = self.0.clone();
        Box::pin(async move { send(client, request).await.map_err(|failure| Error::Other(Box::new(failure))) })
    }
}

async fn send(client: Client, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Failure> {
    let (mut parts, body) = request.into_parts();
    // The client adds the name and version of ring.
    parts.headers.remove(USER_AGENT);
    let body = body.collect().await.map_err(Failure::internal)?.to_bytes();
    let request = client.request(parts.method, parts.uri.to_string()).headers(parts.headers).body(body);
    let response = request.send().await.map_err(root_cause)?;
    let (status, headers) = (response.status(), response.headers().clone());
    let body = read_body(response, MAX_BODY).await.map_err(root_cause)?;
    let body = body.ok_or_else(|| Failure::unusable_service(format!("the response has more than {MAX_BODY} bytes")))?;
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    Ok(BytesResponse::from(response))
}

fn root_cause(error: reqwest::Error) -> Failure {
    Failure::unusable_service(ring_types::root_cause(&error))
}

/// Turns error responses into a [`Failure`], because instant-acme drops their status and `Retry-After`.
#[derive(Clone)]
pub(crate) struct Transport(pub(crate) Arc<dyn HttpClient>);

impl HttpClient for Transport {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        Box::pin(classify(self.0.request(request)))
    }
}

async fn classify(response: BoxFuture<'static, Result<BytesResponse, Error>>) -> Result<BytesResponse, Error> {
    let BytesResponse { mut parts, mut body } = response.await?;
    let body = body.into_bytes().await.map_err(Error::Other)?;
    let delay = retry_after(&parts.headers);
    if parts.status.is_success() {
        let _ = LAST_RETRY_AFTER.try_with(|last| last.set(delay));
    } else {
        let problem = serde_json::from_slice::<Problem>(&body).ok();
        // The caller repeats a request with a rejected nonce.
        if problem.as_ref().map(problem_type) != Some("badNonce") {
            let failure =
                Failure::of_response(parts.status.as_u16(), problem.as_ref(), delay.map(|delay| delay.max(MIN_ERROR_DELAY)));
            return Err(Error::Other(Box::new(failure)));
        }
    }
    // instant-acme rejects renewal information without this header, and panics on a huge value.
    parts.headers.insert(RETRY_AFTER, HeaderValue::from_static("0"));
    Ok(BytesResponse { parts, body: Box::new(body) })
}

fn retry_after(headers: &HeaderMap) -> Option<Span> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let seconds = match text.parse::<u64>() {
        Ok(seconds) => seconds,
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).unwrap_or_default().as_secs() + 1,
    };
    Some(Span::seconds(seconds.min(MAX_RETRY_AFTER_SECONDS)))
}
