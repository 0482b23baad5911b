//! Requests without the client library: for the native API of Podman, and for the output of terminals.

use bollard::errors::Error;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::header::{CONTENT_TYPE, HOST};
use hyper::http::request::Builder;
use hyper::{Method, Request, Response, body::Incoming};
use ring_support::http1;
use tokio::net::{TcpStream, UnixStream};
use tokio_util::either::Either;

use crate::client::Client;

/// The beginning of the paths of Podman's native API.
pub(crate) const LIBPOD: &str = "/v4.0.0/libpod";

pub(crate) type Socket = Either<UnixStream, TcpStream>;

/// Also returns the host of a request.
pub(crate) async fn open(address: &str) -> std::io::Result<(Socket, &str)> {
    if let Some(path) = address.strip_prefix("unix://") {
        return Ok((Either::Left(UnixStream::connect(path).await?), "localhost"));
    }
    let host = address.split_once("://").map_or(address, |(_, host)| host).trim_end_matches('/');
    Ok((Either::Right(TcpStream::connect(host).await?), host))
}

/// Sends a request to the engine at `address` on a new connection. The caller sets the timeout.
pub(crate) async fn send(address: &str, request: Builder, body: String) -> Result<Response<Incoming>, Error> {
    send_on(open(address).await?, request, body).await
}

pub(crate) async fn send_on((stream, host): (Socket, &str), request: Builder, body: String) -> Result<Response<Incoming>, Error> {
    let request = request.header(HOST, host).header(CONTENT_TYPE, "application/json").body(Full::new(Bytes::from(body)))?;
    let response = http1::send(stream, request).await?;
    let status_code = response.status().as_u16();
    if status_code < 400 {
        return Ok(response);
    }
    let answer = response.into_body().collect().await?.to_bytes();
    let parsed: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
    let message = parsed["message"].as_str().map_or_else(|| String::from_utf8_lossy(&answer).into_owned(), str::to_owned);
    Err(Error::DockerResponseServerError { status_code, message })
}

/// Calls a function that the Docker-compatible API of Podman lacks, and returns the answer.
pub(crate) async fn libpod(client: &Client, method: Method, path: &str, body: String) -> Result<Bytes, Error> {
    let request = Request::builder().method(method).uri(format!("{LIBPOD}/{path}"));
    Ok(send(&client.address(), request, body).await?.into_body().collect().await?.to_bytes())
}
