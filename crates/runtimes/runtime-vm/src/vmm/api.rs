//! Client for the REST API of the VMM on a Unix socket. All requests have a time limit.
//!
//! The VMM handles one request at a time. A long request, such as a boot that waits for a helper, delays all others. So after a
//! timeout, the VMM may still execute the request.

use std::path::{Path, PathBuf};
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode, header};
use ring_support::http1;
use ring_types::with_causes;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::time::{Instant, timeout};

use crate::config::Timeouts;

/// Maximum size of a reply in bytes. The description of a VM has about 10 KiB.
const MAX_REPLY: usize = 4 << 20;

/// Interval between attempts to reach a VMM that is starting.
const RETRY_INTERVAL: Duration = Duration::from_micros(100);

/// Error of a request to the VMM.
#[derive(Debug, thiserror::Error)]
pub(crate) enum VmmApiError {
    /// The VMM does not accept connections, or the connection was interrupted.
    #[error("{call}: cannot reach the VMM: {cause}")]
    Unreachable { call: &'static str, cause: String },
    /// The reply did not arrive in time. The VMM may execute the request later.
    #[error("{call}: no reply from the VMM for {} seconds", after.as_secs())]
    TimedOut { call: &'static str, after: Duration },
    /// The VMM rejected the request.
    #[error("{call}: the VMM rejected the request: {message}")]
    Refused { call: &'static str, message: String },
    /// The reply does not match the API.
    #[error("{call}: invalid reply from the VMM: {cause}")]
    InvalidReply { call: &'static str, cause: String },
}

/// State of a VM. After a shutdown, it is `Created` again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) enum VmState {
    Created,
    Running,
    Shutdown,
    Paused,
    BreakPoint,
}

#[derive(Deserialize)]
struct Info {
    state: VmState,
}

#[derive(Clone, Debug)]
pub(crate) struct VmmApi {
    socket: PathBuf,
    timeouts: Timeouts,
}

impl VmmApi {
    pub(crate) fn new(socket: &Path, timeouts: Timeouts) -> Self {
        Self { socket: socket.to_owned(), timeouts }
    }

    /// Retries while the VMM starts. The socket can exist before the VMM accepts connections.
    pub(crate) async fn create(&self, config: &Value) -> Result<(), VmmApiError> {
        let (begun, deadline) = (Instant::now(), Instant::now() + self.timeouts.call);
        loop {
            match self.call("vm.create", Method::PUT, Some(config), self.timeouts.call).await {
                Err(VmmApiError::Unreachable { .. }) if Instant::now() < deadline => {
                    // A VMM needs a few milliseconds. On a busy host, frequent attempts would slow it further.
                    tokio::time::sleep(RETRY_INTERVAL + begun.elapsed() / 8).await;
                }
                other => return other.map(drop),
            }
        }
    }

    pub(crate) async fn boot(&self) -> Result<(), VmmApiError> {
        self.call("vm.boot", Method::PUT, None, self.timeouts.boot).await.map(drop)
    }

    pub(crate) async fn state(&self) -> Result<VmState, VmmApiError> {
        self.get::<Info>("vm.info", self.timeouts.call).await.map(|info| info.state)
    }

    /// Returns the counters of all devices by device name.
    pub(crate) async fn counters(&self) -> Result<Value, VmmApiError> {
        self.get("vm.counters", self.timeouts.call).await
    }

    /// Suspends the processors and devices of the guest, unless they are suspended.
    pub(crate) async fn pause(&self) -> Result<(), VmmApiError> {
        if self.state().await? != VmState::Paused {
            self.call("vm.pause", Method::PUT, None, self.timeouts.call).await?;
        }
        Ok(())
    }

    /// Continues the guest if it is paused.
    pub(crate) async fn resume(&self) -> Result<(), VmmApiError> {
        if self.state().await? == VmState::Paused {
            self.call("vm.resume", Method::PUT, None, self.timeouts.call).await?;
        }
        Ok(())
    }

    /// Presses the power button of the guest. The guest may ignore this.
    pub(crate) async fn power_button(&self) -> Result<(), VmmApiError> {
        self.call("vm.power-button", Method::PUT, None, self.timeouts.call).await.map(drop)
    }

    /// Ends the VMM and its guest immediately.
    pub(crate) async fn shutdown(&self, limit: Duration) -> Result<(), VmmApiError> {
        self.call("vmm.shutdown", Method::PUT, None, limit).await.map(drop)
    }

    async fn get<T: DeserializeOwned>(&self, call: &'static str, limit: Duration) -> Result<T, VmmApiError> {
        let body = self.call(call, Method::GET, None, limit).await?;
        serde_json::from_slice(&body).map_err(|error| VmmApiError::InvalidReply { call, cause: error.to_string() })
    }

    async fn call(
        &self,
        call: &'static str,
        method: Method,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Bytes, VmmApiError> {
        let reply = timeout(limit, self.send(call, method, body)).await;
        reply.unwrap_or(Err(VmmApiError::TimedOut { call, after: limit }))
    }

    /// Each request has its own connection, so that an abandoned request cannot affect the next one.
    async fn send(&self, call: &'static str, method: Method, body: Option<&Value>) -> Result<Bytes, VmmApiError> {
        let unreachable = |error: &dyn std::error::Error| VmmApiError::Unreachable { call, cause: with_causes(error) };
        let stream = UnixStream::connect(&self.socket).await.map_err(|error| unreachable(&error))?;
        let answer = http1::send(stream, request(call, method, body)?).await.map_err(|error| unreachable(&error))?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), MAX_REPLY).collect().await;
        check_status(call, status, body.map_err(|error| VmmApiError::InvalidReply { call, cause: error.to_string() })?.to_bytes())
    }
}

fn request(call: &'static str, method: Method, body: Option<&Value>) -> Result<Request<Full<Bytes>>, VmmApiError> {
    let body = body.map_or_default(ToString::to_string);
    let request = Request::builder().method(method).uri(format!("/api/v1/{call}")).header(header::HOST, "localhost");
    let request = if body.is_empty() { request } else { request.header(header::CONTENT_TYPE, "application/json") };
    request.body(Full::from(body)).map_err(|error| VmmApiError::InvalidReply { call, cause: error.to_string() })
}

fn check_status(call: &'static str, status: StatusCode, body: Bytes) -> Result<Bytes, VmmApiError> {
    if status.is_success() {
        return Ok(body);
    }
    // The outermost error is first. Older versions send plain text.
    let message = serde_json::from_slice::<Vec<String>>(&body).map(|all| all.join(": "));
    let message = message.unwrap_or_else(|_| String::from_utf8_lossy(&body).trim().to_owned());
    Err(VmmApiError::Refused { call, message: if message.is_empty() { status.to_string() } else { message } })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    use super::*;

    const SHORT: Timeouts =
        Timeouts { call: Duration::from_millis(50), boot: Duration::from_millis(50), guest: Duration::from_millis(50) };

    /// Serves one connection with this reply. Returns the request.
    fn serve(dir: &Path, answer: &'static str) -> (VmmApi, tokio::task::JoinHandle<String>) {
        let socket = dir.join("api");
        let listener = UnixListener::bind(&socket).unwrap();
        let serving = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut asked = vec![0; 4096];
            let read = stream.read(&mut asked).await.unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8(asked[..read].to_vec()).unwrap()
        });
        (VmmApi::new(&socket, SHORT), serving)
    }

    #[tokio::test]
    async fn a_rejection_is_reported_with_all_its_causes() {
        let dir = tempfile::tempdir().unwrap();
        let body = r#"["Error from API","The disk is locked"]"#;
        let answer = format!("HTTP/1.1 500 Internal Server Error\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let (api, _) = serve(dir.path(), answer.leak());
        let error = api.boot().await.unwrap_err();
        assert!(matches!(error, VmmApiError::Refused { .. }));
        assert_eq!(error.to_string(), "vm.boot: the VMM rejected the request: Error from API: The disk is locked");
    }

    #[tokio::test]
    async fn requests_match_the_vmm_api() {
        let dir = tempfile::tempdir().unwrap();
        let (api, serving) = serve(dir.path(), "HTTP/1.1 204 No Content\r\n\r\n");
        api.create(&serde_json::json!({"a": 1})).await.unwrap();
        let asked = serving.await.unwrap();
        assert!(asked.starts_with("PUT /api/v1/vm.create HTTP/1.1\r\n"), "{asked}");
        assert!(asked.ends_with("\r\n\r\n{\"a\":1}"), "{asked}");
    }

    #[tokio::test]
    async fn a_request_to_a_hanging_vmm_times_out() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("api");
        let _listener = UnixListener::bind(&socket).unwrap();
        let api = VmmApi::new(&socket, SHORT);
        assert!(matches!(api.create(&Value::Null).await.unwrap_err(), VmmApiError::TimedOut { .. }));
        assert!(matches!(api.boot().await.unwrap_err(), VmmApiError::TimedOut { call: "vm.boot", .. }));
    }

    #[tokio::test]
    async fn a_missing_vmm_is_reported_after_the_timeout() {
        let dir = tempfile::tempdir().unwrap();
        let error = VmmApi::new(&dir.path().join("api"), SHORT).create(&Value::Null).await.unwrap_err();
        assert!(matches!(error, VmmApiError::Unreachable { .. }), "{error}");
    }
}
