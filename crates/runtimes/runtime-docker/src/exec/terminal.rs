//! Connection to a command with a terminal.
//!
//! The output of a terminal has no frames. bollard 0.21 treats output that begins with the byte 0, 1 or 2 as a frame, and then
//! waits forever for its rest. bollard 0.22 has no such fault.

use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::StreamExt;
use hyper::Request;
use hyper::header::{CONNECTION, UPGRADE};
use hyper_util::rt::TokioIo;
use tokio_util::io::ReaderStream;

use super::input::Writer;
use super::read_ahead::Output;
use crate::http;

/// Sends a request whose reply is the connection to a terminal, to the engine at `address`.
pub(super) async fn connect(address: &str, path: &str, body: &str) -> Result<(Output, Writer), Error> {
    let request = Request::post(path).header(CONNECTION, "Upgrade").header(UPGRADE, "tcp");
    let response = http::send(address, request, body.to_owned()).await?;
    let (output, input) = tokio::io::split(TokioIo::new(hyper::upgrade::on(response).await?));
    let output = ReaderStream::new(output).map(|read| Ok(LogOutput::Console { message: read? }));
    Ok((output.boxed(), Box::pin(input)))
}
