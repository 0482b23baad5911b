//! Downloads of files.

use std::time::Duration;

use bytes::Bytes;
use reqwest::Response;
use ring_types::DeploymentId;

use super::Client;
use super::error::ClientError;

/// A download in progress.
#[derive(Debug)]
pub struct Download {
    response: Response,
    host: String,
    idle: Duration,
}

impl Download {
    /// The next part of the file. `None` at the end.
    ///
    /// # Errors
    /// [`ClientError::Unexpected`] if the connection breaks or no data arrives for a long time. The data is then incomplete.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, ClientError> {
        let broken = |reason: String| ClientError::Unexpected { host: self.host.clone(), reason };
        match tokio::time::timeout(self.idle, self.response.chunk()).await {
            Ok(Ok(piece)) => Ok(piece),
            Ok(Err(error)) => Err(broken(format!("the download was interrupted: {error}"))),
            Err(_) => Err(broken("the download was interrupted: no data received".to_owned())),
        }
    }
}

impl Client {
    /// Downloads a snapshot of the cluster.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn snapshot(&self) -> Result<Download, ClientError> {
        self.download("/cluster/snapshot").await
    }

    /// Downloads the artifacts of one index of a job as a tar archive.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn download_artifacts(&self, id: DeploymentId, index: u32) -> Result<Download, ClientError> {
        self.download(&format!("/deployments/{id}/artifacts/archive?index={index}")).await
    }

    async fn download(&self, path: &str) -> Result<Download, ClientError> {
        let response = self.open(path, None).await?;
        let host = response.url().host_str().unwrap_or_default().to_owned();
        Ok(Download { response, host, idle: self.timeouts.idle })
    }
}
