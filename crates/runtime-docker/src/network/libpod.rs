//! Requests to the native API of Podman, for functions that its Docker-compatible API lacks.

use std::io;

use bollard::errors::Error;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;

use crate::client::Client;

/// Sends a POST request to a local engine. The caller sets the timeout.
pub(super) async fn post(client: &Client, path: &str, body: String) -> Result<(), Error> {
    let (status_code, answer) = exchange(&client.address(), path, body).await.map_err(|err| Error::IOError { err })?;
    if status_code < 400 {
        return Ok(());
    }
    let parsed: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
    let message = parsed["message"].as_str().map_or_else(|| String::from_utf8_lossy(&answer).into_owned(), str::to_owned);
    Err(Error::DockerResponseServerError { status_code, message })
}

async fn exchange(address: &str, path: &str, body: String) -> io::Result<(u16, Bytes)> {
    let request =
        Request::post(format!("/v4.0.0/libpod/{path}")).header("Host", "podman").header("Content-Type", "application/json");
    let request = request.body(Full::new(Bytes::from(body))).map_err(io::Error::other)?;
    let stream = UnixStream::connect(address.trim_start_matches("unix://")).await?;
    let (mut sender, connection) = http1::handshake::<_, Full<Bytes>>(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    // The task ends when the sender is dropped.
    tokio::spawn(connection);
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let status = response.status().as_u16();
    Ok((status, response.into_body().collect().await.map_err(io::Error::other)?.to_bytes()))
}
