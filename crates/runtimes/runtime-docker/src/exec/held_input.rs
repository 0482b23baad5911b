//! A connection to a container whose input does not end with the agent.
//!
//! An engine takes a closed connection for the end of the input. An import would then commit the part that it has read. So a second
//! process holds the socket, and only a shutdown of it ends the input.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Stdio;
use std::sync::Arc;

use bollard::container::LogOutput;
use bollard::errors::Error;
use futures::StreamExt as _;
use hyper::Request;
use hyper::header::{CONNECTION, UPGRADE};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use tokio::io::AsyncRead;
use tokio::process::{Child, Command};
use tokio_util::codec::LengthDelimitedCodec;
use tokio_util::either::Either;
use tokio_util::io::InspectWriter;

use super::input::Writer;
use super::read_ahead::Output;
use crate::http;

/// Its input is a pipe of the agent, and its output is the socket. Without the agent, it discards the output of the container until
/// the engine disconnects. The socket does not block, so `cat` fails whenever it is empty.
const HOLDER: &str = "read _; while cat <&1 >/dev/null; [ $? = 1 ]; do sleep 1 || exit; done";
/// A frame begins with the number of its stream, three zeros, and its length in four bytes.
const HEADER: usize = 8;
const STDERR: u8 = 2;

pub(super) async fn connect(address: &str, path: &str) -> Result<(Output, Writer), Error> {
    let connection = http::open(address).await?;
    let socket = match &connection.0 {
        Either::Left(local) => local.as_fd().try_clone_to_owned()?,
        Either::Right(remote) => remote.as_fd().try_clone_to_owned()?,
    };
    let (output, input) = tokio::io::split(upgrade(connection, path).await?);
    // Each half owns the pipe of the holder, which must not read while the agent does.
    let of_output = Arc::new(hold(socket)?);
    let of_input = Arc::clone(&of_output);
    let output = messages(output).inspect(move |_| {
        let _holder = &of_output;
    });
    let input = InspectWriter::new(input, move |_| {
        let _holder = &of_input;
    });
    Ok((output.boxed(), Box::pin(input)))
}

/// A connection without input needs no holder.
pub(super) async fn connect_output(address: &str, path: &str) -> Result<Output, Error> {
    Ok(messages(upgrade(http::open(address).await?, path).await?))
}

async fn upgrade(connection: (http::Socket, &str), path: &str) -> Result<TokioIo<Upgraded>, Error> {
    let request = Request::post(path).header(CONNECTION, "Upgrade").header(UPGRADE, "tcp");
    let response = http::send_on(connection, request, String::new()).await?;
    Ok(TokioIo::new(hyper::upgrade::on(response).await?))
}

fn messages(connection: impl AsyncRead + Send + 'static) -> Output {
    let mut frames = LengthDelimitedCodec::builder();
    frames.length_field_offset(4).length_adjustment(HEADER.cast_signed()).num_skip(0);
    Box::pin(frames.new_read(connection).map(|frame| {
        let frame = frame?.freeze();
        let message = frame.slice(HEADER..);
        Ok(if frame[0] == STDERR { LogOutput::StdErr { message } } else { LogOutput::StdOut { message } })
    }))
}

fn hold(socket: OwnedFd) -> io::Result<Child> {
    let mut holder = Command::new("sh");
    holder.arg0("ring-input").args(["-c", HOLDER]).stdin(Stdio::piped()).stdout(socket).stderr(Stdio::null());
    holder.process_group(0).spawn()
}
