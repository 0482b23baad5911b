//! Sends requests, with retries over all control nodes.

use std::time::Duration;

use reqwest::{Method, Response, StatusCode, header};
use ring_types::{Backoff, DataFormat};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use url::Url;
use uuid::Uuid;

use super::Client;
use super::error::{ClientError, Failure, reason};
use super::proxy::Proxy;
use crate::errors::ErrorCode;
use crate::problem::{self, Problem};
use crate::{FORMAT_HEADER, IDEMPOTENCY_KEY, tls};

/// A request that can be sent repeatedly.
pub(super) struct Request<'a> {
    pub(super) method: Method,
    /// Path and query.
    pub(super) path: &'a str,
    /// Media type and content.
    body: Option<(&'static str, Vec<u8>)>,
    key: Option<String>,
}

impl<'a> Request<'a> {
    pub(super) fn new(method: Method, path: &'a str) -> Self {
        let key = (method != Method::GET).then(|| Uuid::new_v4().to_string());
        Self { method, path, body: None, key }
    }

    pub(super) fn json(self, body: &impl Serialize) -> Result<Self, ClientError> {
        Ok(self.bytes("application/json", serde_json::to_vec(body).map_err(|error| ClientError::Setup(error.to_string()))?))
    }

    pub(super) fn bytes(self, media_type: &'static str, body: Vec<u8>) -> Self {
        Self { body: Some((media_type, body)), ..self }
    }
}

/// Why an attempt failed.
pub(super) enum AttemptError {
    /// The control node did not answer, or the answer was lost.
    Unreachable(Failure),
    /// The control node cannot serve the request now. Another one may, or the same one later.
    Unavailable(Box<Problem>, Option<Duration>),
    /// The control node is not trusted, or has another data format. Another one may be usable.
    Unusable(ClientError),
    /// The error is permanent.
    Final(ClientError),
}

const PAUSES: Backoff = Backoff::millis(100, 1_000);
/// A request that waits for a change can outlast more than one very short token.
const MAX_RENEWALS: u32 = 3;

impl Client {
    /// Sends a request until a control node answers, and decodes the reply.
    pub(super) async fn call<T: DeserializeOwned>(&self, request: Request<'_>) -> Result<T, ClientError> {
        loop {
            match self.retry(|index| self.attempt(&request, index)).await {
                Err(error) => Box::pin(self.consent.overrule(error)).await?,
                reply => return reply,
            }
        }
    }

    /// Repeats the attempt until a control node serves it, if necessary with a new token.
    pub(super) async fn retry<T, F: Future<Output = Result<T, AttemptError>>>(
        &self,
        attempt: impl Fn(usize) -> F,
    ) -> Result<T, ClientError> {
        let (mut token, mut renewals) = (None, 0);
        loop {
            if let Some(source) = &self.source {
                source.clone().renew(token).await?;
                token = source.current();
            }
            match self.retry_on_hosts(&attempt).await {
                // A change keeps its idempotency key, which belongs to the trust rule and not to one token.
                Err(error) if token.is_some() && error.status() == Some(401) && renewals < MAX_RENEWALS => renewals += 1,
                result => return result,
            }
        }
    }

    /// Repeats the attempt on all control nodes until one succeeds or the time is over.
    async fn retry_on_hosts<T, F: Future<Output = Result<T, AttemptError>>>(
        &self,
        attempt: impl Fn(usize) -> F,
    ) -> Result<T, ClientError> {
        let start = Instant::now();
        let mut pauses = PAUSES;
        loop {
            let (error, wait) = match self.try_all_hosts(&attempt).await {
                Ok(result) => return result,
                Err(missed) => missed,
            };
            let timeout = match error {
                ClientError::Unreachable(_) => self.timeouts.unreachable,
                _ => self.timeouts.unavailable,
            };
            let wait = wait.unwrap_or(pauses.next_delay());
            if start.elapsed() + wait > timeout {
                return Err(error);
            }
            tokio::time::sleep(wait).await;
        }
    }

    /// Makes one attempt on each control node. `Err` means that none served the request. An `Unavailable` reply has priority over
    /// connection errors, because it has more details.
    async fn try_all_hosts<T, F: Future<Output = Result<T, AttemptError>>>(
        &self,
        attempt: impl Fn(usize) -> F,
    ) -> Result<Result<T, ClientError>, (ClientError, Option<Duration>)> {
        let (mut failures, mut unusable, mut unavailable) = (Vec::new(), None, None);
        let order: Vec<usize> = self.hosts.in_order().map(|(index, _)| index).collect();
        for index in order {
            match attempt(index).await {
                Ok(result) => {
                    self.hosts.prefer(index);
                    return Ok(Ok(result));
                }
                Err(AttemptError::Final(error)) => return Ok(Err(error)),
                Err(AttemptError::Unusable(error)) => unusable = Some(error),
                Err(AttemptError::Unreachable(failure)) => failures.push(failure),
                // Other control nodes would also reject a client above its rate limit.
                Err(AttemptError::Unavailable(problem, wait)) if problem.status == 429 => {
                    return Err((ClientError::Problem(problem), wait));
                }
                Err(AttemptError::Unavailable(problem, wait)) => unavailable = Some((ClientError::Problem(problem), wait)),
            }
        }
        match (unavailable, unusable) {
            (Some(unavailable), _) => Err(unavailable),
            // A retry would not change the result.
            (None, Some(error)) => Ok(Err(error)),
            (None, None) => Err((ClientError::Unreachable(failures), None)),
        }
    }

    /// As [`Self::call`], and also returns the reply headers.
    pub(super) async fn call_with_headers<T: DeserializeOwned>(
        &self,
        request: Request<'_>,
    ) -> Result<(T, header::HeaderMap), ClientError> {
        self.retry(|index| self.attempt_with_headers(&request, index)).await
    }

    async fn attempt<T: DeserializeOwned>(&self, request: &Request<'_>, index: usize) -> Result<T, AttemptError> {
        self.attempt_with_headers(request, index).await.map(|(object, _)| object)
    }

    async fn attempt_with_headers<T: DeserializeOwned>(
        &self,
        request: &Request<'_>,
        index: usize,
    ) -> Result<(T, header::HeaderMap), AttemptError> {
        if request.method != Method::GET {
            self.confirm_format(index).await?;
        }
        let (host, url) = self.host_and_url(index, request.path)?;
        let sent = self.request_builder(request, url).timeout(self.timeouts.attempt).send().await;
        let response = sent.map_err(|error| connection_error(&host, &error))?;
        let mut response = self.check_response(&host, response).await?;
        let headers = std::mem::take(response.headers_mut());
        let bytes = response.bytes().await.map_err(|error| connection_error(&host, &error))?;
        let bytes: &[u8] = if bytes.is_empty() { b"null" } else { &bytes };
        serde_json::from_slice(bytes)
            .map(|object| (object, headers))
            .map_err(|error| AttemptError::Final(ClientError::Unexpected { host, reason: format!("{}: {error}", request.path) }))
    }

    /// Opens a stream that continues after the last received event.
    pub(super) async fn open(&self, path: &str, last_event_id: Option<&str>) -> Result<Response, ClientError> {
        let request = Request::new(Method::GET, path);
        self.retry(|index| self.open_on(&request, index, last_event_id)).await
    }

    async fn open_on(&self, request: &Request<'_>, index: usize, last_event_id: Option<&str>) -> Result<Response, AttemptError> {
        let (host, url) = self.host_and_url(index, request.path)?;
        let mut builder = self.request_builder(request, url).header(header::ACCEPT, "text/event-stream");
        if let Some(last) = last_event_id {
            builder = builder.header("last-event-id", last);
        }
        let sent = tokio::time::timeout(self.timeouts.attempt, builder.send()).await;
        let response = match sent {
            Ok(response) => response.map_err(|error| connection_error(&host, &error))?,
            Err(_) => return Err(AttemptError::Unreachable(Failure { host, reason: "no answer in time".to_owned() })),
        };
        self.check_response(&host, response).await
    }

    pub(super) fn host_and_url(&self, index: usize, path: &str) -> Result<(String, Url), AttemptError> {
        let found = self.hosts.in_order().find(|(i, _)| *i == index).map(|(_, url)| url);
        let url = found.and_then(|base| Some((display_url(base), base.join(path).ok()?)));
        url.ok_or_else(|| AttemptError::Final(ClientError::Setup(format!("'{path}' is not a path"))))
    }

    pub(super) fn request_builder(&self, request: &Request<'_>, url: Url) -> reqwest::RequestBuilder {
        self.request_builder_on(&self.http, request, url)
    }

    /// Adds the data format, the token, the idempotency key, the accepted losses and the body.
    pub(super) fn request_builder_on(&self, http: &reqwest::Client, request: &Request<'_>, url: Url) -> reqwest::RequestBuilder {
        let mut builder = http.request(request.method.clone(), url).header(FORMAT_HEADER, DataFormat::CURRENT.0);
        let renewed = self.source.as_ref().and_then(|source| source.current());
        if let Some(token) = self.token.as_deref().or(renewed.as_deref()) {
            builder = builder.bearer_auth(token);
        }
        if self.sends_no_traffic {
            builder = builder.header(crate::SENDS_NO_TRAFFIC, "true");
        }
        if let Some(traceparent) = self.traceparent.as_deref() {
            builder = builder.header("traceparent", traceparent);
        }
        if let Some(key) = &request.key {
            builder = builder.header(IDEMPOTENCY_KEY, self.idempotency_key.as_deref().unwrap_or(key));
            let accepted = self.consent.accepted().to_string();
            if !accepted.is_empty() {
                builder = builder.header(crate::ACCEPT_HEADER, accepted);
            }
        }
        if let Some((media_type, body)) = &request.body {
            builder = builder.header(header::CONTENT_TYPE, *media_type).body(body.clone());
        }
        builder
    }
}

fn display_url(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_owned()
}

pub(super) fn connection_error(host: &str, error: &reqwest::Error) -> AttemptError {
    if let Some(failure) = tls::failure(error) {
        return AttemptError::Unusable(ClientError::Tls { host: host.to_owned(), failure });
    }
    let reason = if error.is_timeout() { "no answer in time".to_owned() } else { reason(error) };
    let reason = format!("{reason}{}", proxy_note(error.url()));
    AttemptError::Unreachable(Failure { host: host.to_owned(), reason })
}

/// The text about the proxy for the end of an error message.
fn proxy_note(url: Option<&Url>) -> String {
    url.and_then(Proxy::for_url).map_or_default(|proxy| format!("; asked through {proxy}"))
}

/// Returns successful responses and converts all others to errors.
pub(super) async fn check_status(host: &str, response: Response) -> Result<Response, AttemptError> {
    let status = response.status();
    if status.is_success() || status == StatusCode::SWITCHING_PROTOCOLS {
        return Ok(response);
    }
    let (wait, through) = (retry_after(&response), proxy_note(Some(response.url())));
    let is_problem = has_media_type(&response, problem::MEDIA_TYPE);
    let body = response.bytes().await.unwrap_or_default();
    let parsed = if is_problem { serde_json::from_slice::<Problem>(&body).ok() } else { None };
    let is_temporary = matches!(status.as_u16(), 429 | 502 | 503 | 504);
    let mut problem = match parsed {
        Some(problem) => problem,
        None if is_temporary => Problem::new(ErrorCode::Foreign, format!("{host} answered {status}{through}")),
        None => {
            let reason = format!("{status} without an error description: is this the REST port of ring?{through}");
            return Err(AttemptError::Final(ClientError::Unexpected { host: host.to_owned(), reason }));
        }
    };
    problem.status = status.as_u16();
    let problem = Box::new(problem);
    Err(if is_temporary { AttemptError::Unavailable(problem, wait) } else { AttemptError::Final(ClientError::Problem(problem)) })
}

pub(super) fn has_media_type(response: &Response, media_type: &str) -> bool {
    response.headers().get(header::CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(media_type.as_bytes()))
}

fn retry_after(response: &Response) -> Option<Duration> {
    let seconds = response.headers().get(header::RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}
