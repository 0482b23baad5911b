//! Checks that a control node has the data format of this client.
//!
//! Each reply shows the format. A change must not reach a control node with another one, so it waits for a first reply.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use reqwest::{Method, Response, StatusCode};
use ring_types::DataFormat;
use url::Url;

use super::send::{AttemptError, Request, check_status, connection_error, has_media_type};
use super::{Client, ClientError};
use crate::{FORMAT_HEADER, format, problem};

/// The addresses of the control nodes whose last reply had the format of this client. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct MatchingHosts(Arc<Mutex<BTreeSet<String>>>);

impl MatchingHosts {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Client {
    /// Returns a client that also accepts control nodes with another data format.
    ///
    /// It is only for the requests that prepare an upgrade: the login, the snapshot, and the lists of control nodes, nodes,
    /// deployments and problems. A control node rejects all other requests of a newer client, and all requests of an older one.
    #[must_use]
    pub fn any_format(&self) -> Self {
        Self { checks_format: false, ..self.clone() }
    }

    /// Requests the format of a control node, unless a reply has shown it.
    pub(super) async fn confirm_format(&self, index: usize) -> Result<(), AttemptError> {
        let request = Request::new(Method::GET, "/healthz");
        let (host, url) = self.host_and_url(index, request.path)?;
        if !self.checks_format || self.matching.lock().contains(&host) {
            return Ok(());
        }
        // Most calls end above, so the request must not enlarge the future of each.
        Box::pin(self.request_format(&request, host, url)).await
    }

    async fn request_format(&self, request: &Request<'_>, host: String, url: Url) -> Result<(), AttemptError> {
        let sent = self.request_builder(request, url).timeout(self.timeouts.attempt).send().await;
        let response = sent.map_err(|error| connection_error(&host, &error))?;
        let response = self.check_response(&host, response).await?;
        // Only a connection without an unread body can carry the next request.
        response.bytes().await.map_err(|error| connection_error(&host, &error))?;
        if self.matching.lock().contains(&host) {
            return Ok(());
        }
        let reason = "the reply has no data format: is this the REST port of ring?".to_owned();
        Err(AttemptError::Final(ClientError::Unexpected { host, reason }))
    }

    /// Returns successful responses with the format of this client, and converts all others to errors.
    pub(super) async fn check_response(&self, host: &str, response: Response) -> Result<Response, AttemptError> {
        self.check_format(host, &response)?;
        check_status(host, response).await
    }

    pub(super) fn check_format(&self, host: &str, response: &Response) -> Result<(), AttemptError> {
        let found = response.headers().get(FORMAT_HEADER).and_then(|value| format::parse(value.as_bytes()));
        if found == Some(DataFormat::CURRENT) {
            self.matching.lock().insert(host.to_owned());
            return Ok(());
        }
        if !self.checks_format || (found.is_none() && !is_from_ring(response)) {
            return Ok(());
        }
        self.matching.lock().remove(host);
        let problem = format::mismatch(Some(DataFormat::CURRENT), found);
        Err(AttemptError::Unusable(ClientError::Problem(Box::new(problem))))
    }
}

/// False for the pages and errors of proxies and other programs, which say nothing about the control node.
fn is_from_ring(response: &Response) -> bool {
    let status = response.status();
    if status.is_success() {
        return !has_media_type(response, "text/html");
    }
    matches!(status, StatusCode::SWITCHING_PROTOCOLS | StatusCode::NOT_MODIFIED) || has_media_type(response, problem::MEDIA_TYPE)
}
