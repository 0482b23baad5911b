//! Connection to a command with a terminal.
//!
//! The output of a terminal has no frames. bollard 0.21 treats output that begins with the byte 0, 1 or 2 as a frame, and then
//! waits forever for its rest. bollard 0.22 has no such fault.

use bollard::errors::Error;
use bollard::exec::StartExecResults;
use bollard::{ClientVersion, container::LogOutput};
use futures::StreamExt;
use hyper::Request;
use hyper::header::{CONNECTION, UPGRADE};
use hyper_util::rt::TokioIo;
use tokio_util::io::ReaderStream;

use crate::http;

/// Starts a command that was created with a terminal, on the engine at `address`.
pub(super) async fn start(address: &str, version: ClientVersion, exec: &str) -> Result<StartExecResults, Error> {
    let request = Request::post(format!("/v{version}/exec/{exec}/start")).header(CONNECTION, "Upgrade").header(UPGRADE, "tcp");
    let response = http::send(address, request, r#"{"Detach":false,"Tty":true}"#.to_owned()).await?;
    let (output, input) = tokio::io::split(TokioIo::new(hyper::upgrade::on(response).await?));
    let output = ReaderStream::new(output).map(|read| Ok(LogOutput::Console { message: read? }));
    Ok(StartExecResults::Attached { output: output.boxed(), input: Box::pin(input) })
}
