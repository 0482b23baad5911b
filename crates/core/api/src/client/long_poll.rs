//! Long polling: reads that wait for a change.

use std::time::Duration;

use reqwest::{Method, StatusCode, header};
use ring_types::DeploymentId;
use serde::de::DeserializeOwned;

use super::send::{AttemptError, Request, connection_error};
use super::{Client, ClientError};
use crate::model::Deployment;
use crate::query::DeploymentQuery;

/// Maximum wait of one request.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// The version of the last reply, as an ETag.
#[derive(Clone, Debug, Default)]
pub struct Seen(Option<header::HeaderValue>);

impl Client {
    /// Waits until the deployment differs from `seen`. Returns `None` if nothing changes for some seconds.
    ///
    /// # Errors
    /// As for every request.
    pub async fn changed_deployment(&self, id: DeploymentId, seen: &mut Seen) -> Result<Option<Deployment>, ClientError> {
        self.wait_for_change(&format!("/deployments/{id}"), seen).await
    }

    /// Waits until the filtered list of deployments differs from `seen`. Returns `None` if nothing changes for some seconds.
    ///
    /// # Errors
    /// As for every request.
    pub async fn changed_deployments(
        &self,
        query: &DeploymentQuery,
        seen: &mut Seen,
    ) -> Result<Option<Vec<Deployment>>, ClientError> {
        self.wait_for_change(&super::endpoints::with_query("/deployments", &query.encode()), seen).await
    }

    async fn wait_for_change<T: DeserializeOwned>(&self, path: &str, seen: &mut Seen) -> Result<Option<T>, ClientError> {
        let request = Request::new(Method::GET, path);
        let (answer, tag) = self.retry(|index| self.poll_once(&request, index, seen)).await?;
        if answer.is_some() {
            seen.0 = tag;
        }
        Ok(answer)
    }

    async fn poll_once<T: DeserializeOwned>(
        &self,
        request: &Request<'_>,
        index: usize,
        seen: &Seen,
    ) -> Result<(Option<T>, Option<header::HeaderValue>), AttemptError> {
        let (host, url) = self.host_and_url(index, request.path)?;
        let wait = MAX_WAIT.min(self.timeouts.attempt / 2).as_secs();
        let mut builder =
            self.request_builder(request, url).header("prefer", format!("wait={wait}")).timeout(self.timeouts.attempt);
        if let Some(tag) = &seen.0 {
            builder = builder.header(header::IF_NONE_MATCH, tag.clone());
        }
        let response = builder.send().await.map_err(|error| connection_error(&host, &error))?;
        if response.status() == StatusCode::NOT_MODIFIED {
            return self.check_format(&host, &response).map(|()| (None, None));
        }
        let response = self.check_response(&host, response).await?;
        let tag = response.headers().get(header::ETAG).cloned();
        let bytes = response.bytes().await.map_err(|error| connection_error(&host, &error))?;
        let answer = serde_json::from_slice(&bytes).map_err(|error| {
            AttemptError::Final(ClientError::Unexpected { host, reason: format!("{}: {error}", request.path) })
        })?;
        Ok((Some(answer), tag))
    }
}
