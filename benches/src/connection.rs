//! An HTTP/1.1 connection without further features. It uses little processor time, and the same for all systems.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// Maximum time for an answer.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// A connection to one server, for one request at a time.
#[derive(Debug)]
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    /// Value of the header `Authorization`.
    authorization: Option<String>,
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub body: Bytes,
    /// The server takes no further request on this connection.
    pub closes: bool,
}

/// ring has refused a request at once, and changed nothing.
#[derive(Debug)]
pub struct Busy;

impl std::fmt::Display for Busy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the server is busy")
    }
}

impl Answer {
    /// Whether ring has refused the request because of its load.
    pub fn is_busy(&self) -> bool {
        self.status == StatusCode::SERVICE_UNAVAILABLE
            && serde_json::from_slice::<Value>(&self.body).is_ok_and(|problem| problem["code"] == "server.busy")
    }

    /// Returns the body as JSON, or an error if the status is not successful.
    pub fn json(&self) -> Result<Value> {
        self.success()?;
        Ok(serde_json::from_slice(&self.body)?)
    }

    /// Returns an error with the body if the status is not successful.
    pub fn success(&self) -> Result<()> {
        if self.status.is_success() {
            return Ok(());
        }
        if self.is_busy() {
            bail!(Busy);
        }
        bail!("status {}: {}", self.status, String::from_utf8_lossy(&self.body))
    }
}

impl Connection {
    /// Connects over TCP.
    pub async fn open(address: SocketAddr) -> Result<Self> {
        let stream = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        stream.set_nodelay(true)?;
        Self::over(stream, address.to_string()).await
    }

    /// Connects to a Unix socket.
    pub async fn open_unix(path: &Path) -> Result<Self> {
        let stream = UnixStream::connect(path).await.with_context(|| format!("cannot connect to {}", path.display()))?;
        Self::over(stream, "localhost".to_owned()).await
    }

    async fn over(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, host: String) -> Result<Self> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        // If the connection ends, the next request returns an error.
        tokio::spawn(connection);
        Ok(Self { sender, host, authorization: None })
    }

    /// Sends this token with every request.
    #[must_use]
    pub fn bearer(mut self, token: &str) -> Self {
        self.authorization = Some(format!("Bearer {token}"));
        self
    }

    /// Sends a request and reads the complete answer, with any status. After an error, the connection cannot be used again.
    pub async fn send(&mut self, method: Method, path: &str, body: impl Into<Bytes>) -> Result<Answer> {
        let mut request = Request::builder().method(method).uri(path).header(HOST, &self.host);
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.header(CONTENT_TYPE, "application/json").body(Full::new(body.into()))?;
        tokio::time::timeout(TIMEOUT, self.exchange(request)).await.context("the server did not answer in time")?
    }

    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> Result<Answer> {
        self.sender.ready().await?;
        let response = self.sender.send_request(request).await?;
        let (status, closes) = (response.status(), response.headers().get(CONNECTION).is_some_and(|value| value == "close"));
        Ok(Answer { status, closes, body: response.into_body().collect().await?.to_bytes() })
    }
}
