//! The connection to the engine: opened on first use, reopened after a failure, with a timeout for every request.

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ImageInspect;
use bollard::{API_DEFAULT_VERSION, ClientVersion, Docker};
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_support::lock;
use tokio::time::timeout;

use crate::config::{DockerConfig, Engine};
use crate::shared_reads::SharedReads;

/// Timeout of a normal request.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for creating and removing containers, because these operations move files.
pub(crate) const FILES_TIMEOUT: Duration = Duration::from_mins(2);

/// Timeout that is passed to the client library. Each request sets its real timeout itself.
const LIBRARY_TIMEOUT: Duration = Duration::from_hours(1);

/// The API of Podman 4 and later. ring does not negotiate it, because Podman needs seconds to report its version on a busy host.
const PODMAN_API: &ClientVersion = &ClientVersion { major_version: 1, minor_version: 41 };

/// Header with the credentials for a registry.
const LOGIN: &str = "X-Registry-Auth";

/// A client of an engine that may stop and restart.
pub(crate) struct Client {
    config: DockerConfig,
    connected: Mutex<Option<Docker>>,
    /// Held while a connection is opened, so that concurrent requests share it.
    connecting: tokio::sync::Mutex<()>,
    /// The descriptions of images, by their reference.
    pub(crate) images: SharedReads<Result<Result<ImageInspect, Arc<Error>>, RuntimeError>>,
}

impl Client {
    pub(crate) fn new(config: DockerConfig) -> Self {
        Self { config, connected: Mutex::default(), connecting: tokio::sync::Mutex::default(), images: SharedReads::default() }
    }

    /// The connected engine, with the negotiated API version.
    pub(crate) async fn docker(&self) -> Result<Docker, RuntimeError> {
        if let Some(docker) = self.connected() {
            return Ok(docker);
        }
        let _one_at_a_time = self.connecting.lock().await;
        // Another task may have connected in the meantime.
        match self.connected() {
            Some(docker) => Ok(docker),
            None => self.reconnect().await,
        }
    }

    fn connected(&self) -> Option<Docker> {
        lock(&self.connected).clone()
    }

    /// Opens a new connection and negotiates the version again, because the engine may have been replaced.
    pub(crate) async fn connect(&self) -> Result<Docker, RuntimeError> {
        let _one_at_a_time = self.connecting.lock().await;
        self.reconnect().await
    }

    async fn reconnect(&self) -> Result<Docker, RuntimeError> {
        self.forget();
        self.config.sockets.select().await;
        let docker = self.open_connection().map_err(|error| self.unavailable(&error))?;
        let negotiate = async {
            if self.engine() == Engine::Docker {
                return docker.negotiate_version().await;
            }
            with_hidden_login(docker.clone()).ping().await.map(|_| docker)
        };
        let negotiated = timeout(REQUEST_TIMEOUT / 2, negotiate).await;
        let docker = with_hidden_login(negotiated.map_err(|_| self.timed_out())?.map_err(|error| self.unavailable(&error))?);
        *lock(&self.connected) = Some(docker.clone());
        Ok(docker)
    }

    /// Sends a request with the normal timeout. Returns an outer error when the engine is unavailable.
    pub(crate) async fn request<T, Answer>(&self, call: impl FnOnce(Docker) -> Answer) -> Result<Result<T, Error>, RuntimeError>
    where
        Answer: Future<Output = Result<T, Error>>,
    {
        self.request_within(REQUEST_TIMEOUT, call).await
    }

    /// Sends a request that may take longer than normal.
    pub(crate) async fn request_within<T, Answer>(
        &self,
        time_limit: Duration,
        call: impl FnOnce(Docker) -> Answer,
    ) -> Result<Result<T, Error>, RuntimeError>
    where
        Answer: Future<Output = Result<T, Error>>,
    {
        let docker = self.docker().await?;
        let answer = timeout(time_limit, call(docker)).await.map_err(|_| self.timed_out())?;
        match answer {
            Err(error) if is_broken(&error) => Err(self.unavailable(&error)),
            answer => Ok(answer),
        }
    }

    /// Drops the connection and returns an error that the engine is unavailable.
    pub(crate) fn unavailable(&self, error: &Error) -> RuntimeError {
        self.forget();
        let message = format!("{} does not answer at {}: {}", self.name(), self.config.address(), error_message(error));
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    }

    /// Converts an error of the engine. `operation` names the failed operation.
    pub(crate) fn error(&self, kind: RuntimeErrorKind, operation: &str, error: &Error) -> RuntimeError {
        if is_broken(error) {
            return self.unavailable(error);
        }
        RuntimeError::new(kind, format!("{operation}: {}", error_message(error)))
    }

    /// Drops the connection and returns a timeout error.
    pub(crate) fn timed_out(&self) -> RuntimeError {
        self.forget();
        let message = format!("{} at {} does not answer in time", self.name(), self.config.address());
        RuntimeError::new(RuntimeErrorKind::Unavailable, message)
    }

    pub(crate) fn engine(&self) -> Engine {
        self.config.engine
    }

    fn name(&self) -> &'static str {
        self.config.engine.kind().as_str()
    }

    fn forget(&self) {
        *lock(&self.connected) = None;
    }

    pub(crate) fn address(&self) -> String {
        self.config.address()
    }

    fn open_connection(&self) -> Result<Docker, Error> {
        let address = self.config.address();
        let seconds = LIBRARY_TIMEOUT.as_secs();
        let version = if self.engine() == Engine::Podman { PODMAN_API } else { API_DEFAULT_VERSION };
        if address.starts_with("unix://") {
            return Docker::connect_with_unix(&address, seconds, version);
        }
        if address.starts_with("tcp://") || address.starts_with("http://") {
            return Docker::connect_with_http(&address, seconds, version);
        }
        Err(Error::UnsupportedURISchemeError { uri: address })
    }
}

/// Keeps the login for a registry out of the logs of libraries.
fn with_hidden_login(docker: Docker) -> Docker {
    docker.with_request_modifier(|mut request| {
        if let Some(header) = request.headers_mut().get_mut(LOGIN) {
            header.set_sensitive(true);
        }
        request
    })
}

/// HTTP status of the engine's error response.
pub(crate) fn status(error: &Error) -> Option<u16> {
    match error {
        Error::DockerResponseServerError { status_code, .. } => Some(*status_code),
        _ => None,
    }
}

/// The error message of the engine, without additions of the client library.
pub(crate) fn error_message(error: &Error) -> String {
    match error {
        Error::DockerResponseServerError { message, .. } => message.trim().to_owned(),
        Error::DockerStreamError { error } => error.trim().to_owned(),
        other => cause(other),
    }
}

/// The innermost cause of a connection error. The outer errors only name parts of the client library.
fn cause(error: &dyn std::error::Error) -> String {
    ring_types::without_error_number(&ring_types::root_cause(error)).to_owned()
}

/// Whether the connection or the engine failed. False for errors that the engine returned itself.
fn is_broken(error: &Error) -> bool {
    !matches!(
        error,
        Error::DockerResponseServerError { .. }
            | Error::DockerStreamError { .. }
            | Error::DockerContainerWaitError { .. }
            | Error::JsonDataError { .. }
            | Error::JsonSerdeError { .. }
            | Error::URLEncodedError { .. }
            | Error::URLParseError { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_engine_that_is_down_is_reported_in_a_sentence() {
        let dir = tempfile::tempdir().unwrap();
        let address = format!("unix://{}", dir.path().join("sock").display());
        drop(std::os::unix::net::UnixListener::bind(dir.path().join("sock")).unwrap());
        let client = Client::new(DockerConfig { host: Some(address.clone()), ..DockerConfig::default() });
        let error = client.connect().await.unwrap_err();
        assert_eq!(error.message, format!("docker does not answer at {address}: Connection refused"));
    }
}
