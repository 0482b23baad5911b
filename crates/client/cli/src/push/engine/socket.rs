//! Sends requests to the Unix socket of Docker, because each start of its program costs more time than a short request.

use std::io;
use std::path::PathBuf;

use http_body_util::BodyExt;
use hyper::header::HOST;
use hyper::{Method, Request, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ring_support::http1;
use tokio::net::UnixStream;

#[derive(Clone, Debug)]
pub(super) struct Socket(PathBuf);

impl Socket {
    /// Returns `None` for the address of a remote engine.
    pub(super) fn at(address: &str) -> Option<Self> {
        address.strip_prefix("unix://").map(|path| Self(path.into()))
    }

    /// Returns the body of a successful reply, and `None` for an unknown object.
    pub(super) async fn send(&self, method: Method, path: &str) -> io::Result<Option<Vec<u8>>> {
        // A push needs a login, and this is an empty one.
        let request = Request::builder().method(method).uri(path).header(HOST, "docker").header("x-registry-auth", "e30=");
        let request = request.body(String::new()).map_err(io::Error::other)?;
        let reply = http1::send(UnixStream::connect(&self.0).await?, request).await.map_err(io::Error::other)?;
        match (reply.status(), reply.into_body().collect().await.map_err(io::Error::other)?.to_bytes()) {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            (status, body) if status.is_success() => Ok(Some(body.into())),
            (status, _) => Err(io::Error::other(status.to_string())),
        }
    }

    /// Sends a request about an image. `rest` follows its name in the path.
    pub(super) async fn image(&self, method: Method, name: &str, rest: &str) -> io::Result<Option<Vec<u8>>> {
        self.send(method, &format!("/images/{}{rest}", utf8_percent_encode(name, NON_ALPHANUMERIC))).await
    }
}
