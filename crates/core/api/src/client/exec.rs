//! The client for commands in instances.
//!
//! A command must not run twice. Therefore the client repeats only requests that certainly did not start it, and does not
//! reconnect a running command.

use std::time::Duration;

use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _};
use reqwest::{Method, StatusCode, Upgraded, Version, header};
use ring_types::{DeploymentId, InstanceId};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::{client::generate_key, derive_accept_key};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::error::ClientError;
use super::send::{AttemptError, Request, connection_error};
use super::{Client, build_http, http_builder};
use crate::errors::ErrorCode;
use crate::exec::{Frame, FrameError, LONGEST, PROTOCOL, TerminalSize};
use crate::model::{OneOffJob, RunFrom};
use crate::query::ExecQuery;

/// Maximum time without a message. The server sends a ping every five seconds.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time to send a message.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

type Socket = WebSocketStream<Upgraded>;

/// A running command. It is stopped when both parts are dropped.
pub struct ExecSession {
    /// Receives the output.
    pub receiver: ExecReceiver,
    /// Sends the input.
    pub sender: ExecSender,
}

/// Receives messages from a command. The caller has to read continuously, even if it does not process the output yet: the reads
/// also answer the pings of the server.
pub struct ExecReceiver {
    host: String,
    stream: SplitStream<Socket>,
}

/// Sends messages to a command.
pub struct ExecSender {
    host: String,
    sink: SplitSink<Socket, Message>,
}

impl ExecReceiver {
    /// The next message. The last one is [`ExitCode`](crate::exec::Control::ExitCode) or [`Error`](crate::exec::Control::Error).
    ///
    /// # Errors
    /// [`ClientError::Broken`] if the connection ends before the last message, or the server sends nothing.
    pub async fn next(&mut self) -> Result<Frame, ClientError> {
        loop {
            let broken = |reason: &str| ClientError::Broken { host: self.host.clone(), reason: reason.to_owned() };
            let received = timeout(RECEIVE_TIMEOUT, self.stream.next()).await;
            let received = received.map_err(|_| broken("no message for 20 seconds"))?;
            match received.ok_or_else(|| broken("the server closed the connection"))? {
                Ok(Message::Binary(bytes)) => match Frame::decode(bytes) {
                    // A control message of a later release.
                    Err(FrameError::Control(_)) => {}
                    Err(error) => return Err(broken(&format!("invalid message: {error}"))),
                    Ok(frame) => return Ok(frame),
                },
                Ok(Message::Close(_)) => return Err(broken("the server closed the connection")),
                Ok(_) => {}
                Err(error) => return Err(broken(&ring_types::with_causes(&error))),
            }
        }
    }

    /// Reads until the connection ends, so that both sides complete the closing handshake.
    pub async fn finish(mut self) {
        let _ = timeout(Duration::from_secs(1), async { while let Some(Ok(_)) = self.stream.next().await {} }).await;
    }
}

impl ExecSender {
    /// Sends a message.
    ///
    /// # Errors
    /// [`ClientError::Broken`] if the message cannot be sent.
    pub async fn send(&mut self, frame: Frame) -> Result<(), ClientError> {
        let sent = timeout(SEND_TIMEOUT, self.sink.send(Message::Binary(frame.encode()))).await;
        let broken = |reason: String| ClientError::Broken { host: self.host.clone(), reason };
        sent.map_err(|_| broken("the server accepts no data".to_owned()))?
            .map_err(|error| broken(ring_types::with_causes(&error)))
    }

    /// Starts the closing handshake.
    pub async fn close(&mut self) {
        // An error does not matter: the server may have closed the connection already.
        let _ = timeout(Duration::from_secs(1), self.sink.close()).await;
    }
}

impl Client {
    /// Starts a command in an instance of a deployment.
    ///
    /// # Errors
    /// [`ClientError`] if no control node can start the command. After [`ClientError::Broken`], the command may have run.
    pub async fn exec(&self, id: DeploymentId, query: &ExecQuery) -> Result<ExecSession, ClientError> {
        self.open_session(&format!("/deployments/{id}/exec?{}", query.encode())).await
    }

    /// Creates a job with the image and the settings of a version.
    pub async fn run_from(&self, source: DeploymentId, body: &RunFrom) -> Result<OneOffJob, ClientError> {
        self.call(Request::new(Method::POST, &format!("/deployments/{source}/run")).json(body)?).await
    }

    /// Starts a prepared job that was created with `stdin` or `tty`. The job ends with the session. `window` is that of [`ExecQuery`].
    ///
    /// # Errors
    /// [`ErrorCode::InstanceNotRunning`] until the job is prepared.
    pub async fn attach(
        &self,
        job: DeploymentId,
        terminal: Option<TerminalSize>,
        window: u32,
    ) -> Result<ExecSession, ClientError> {
        let size = terminal.map_or_default(|size| format!("&rows={}&columns={}", size.rows, size.columns));
        self.open_session(&format!("/deployments/{job}/attach?window={window}{size}")).await
    }

    /// Reads the exact output of a job with `logs.live`, after the first `offset` bytes. [`crate::exec::WINDOW`] applies.
    ///
    /// # Errors
    /// [`ErrorCode::InstanceNotRunning`] if only the log has this output.
    pub async fn live_output(&self, job: DeploymentId, instance: InstanceId, offset: u64) -> Result<ExecSession, ClientError> {
        self.open_session(&format!("/deployments/{job}/output?instance={instance}&offset={offset}")).await
    }

    /// Opens a WebSocket of the exec protocol.
    pub(super) async fn open_session(&self, path: &str) -> Result<ExecSession, ClientError> {
        // HTTP/2 does not support this kind of upgrade.
        let tls = self.tls.config(&[b"http/1.1"])?;
        let http = build_http(http_builder(self.timeouts).http1_only().tls_backend_preconfigured(tls))?;
        let request = Request::new(Method::GET, path);
        self.retry(|index| self.start_exec(&http, &request, index)).await
    }

    async fn start_exec(&self, http: &reqwest::Client, request: &Request<'_>, index: usize) -> Result<ExecSession, AttemptError> {
        let (host, url) = self.host_and_url(index, request.path)?;
        self.confirm_format(index).await?;
        let key = generate_key();
        let builder = self.request_builder_on(http, request, url).version(Version::HTTP_11);
        let builder = builder.header(header::CONNECTION, "upgrade").header(header::UPGRADE, "websocket");
        let builder = builder.header(header::SEC_WEBSOCKET_VERSION, "13").header(header::SEC_WEBSOCKET_KEY, &key);
        let sent = timeout(self.timeouts.attempt, builder.header(header::SEC_WEBSOCKET_PROTOCOL, PROTOCOL).send()).await;
        let broken = |reason: String| AttemptError::Final(ClientError::Broken { host: host.clone(), reason });
        let response = match sent {
            Ok(Ok(response)) => prevent_retry(self.check_response(&host, response).await)?,
            Ok(Err(error)) if error.is_connect() => return Err(connection_error(&host, &error)),
            Ok(Err(error)) => return Err(broken(ring_types::with_causes(&error))),
            Err(_) => return Err(broken("no answer in time".to_owned())),
        };
        let of_header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let accepts_protocol = of_header(header::SEC_WEBSOCKET_ACCEPT) == Some(&derive_accept_key(key.as_bytes()))
            && of_header(header::SEC_WEBSOCKET_PROTOCOL) == Some(PROTOCOL);
        if response.status() != StatusCode::SWITCHING_PROTOCOLS || !accepts_protocol {
            let reason = format!("{} instead of the protocol {PROTOCOL}", response.status());
            return Err(AttemptError::Final(ClientError::Unexpected { host, reason }));
        }
        let upgraded = response.upgrade().await.map_err(|error| broken(ring_types::with_causes(&error)))?;
        let config = WebSocketConfig::default().max_message_size(Some(LONGEST)).max_frame_size(Some(LONGEST));
        let socket = WebSocketStream::from_raw_socket(upgraded, Role::Client, Some(config)).await;
        let (sink, stream) = socket.split();
        Ok(ExecSession { receiver: ExecReceiver { host: host.clone(), stream }, sender: ExecSender { host, sink } })
    }
}

/// Treats errors as final if the command may have run. This includes the errors of a proxy, which may have forwarded the request.
pub(super) fn prevent_retry<T>(answer: Result<T, AttemptError>) -> Result<T, AttemptError> {
    match answer {
        Err(AttemptError::Unavailable(problem, _))
            if problem.is(ErrorCode::ExecInterrupted) || matches!(problem.status, 502 | 504) =>
        {
            Err(AttemptError::Final(ClientError::Problem(problem)))
        }
        other => other,
    }
}
