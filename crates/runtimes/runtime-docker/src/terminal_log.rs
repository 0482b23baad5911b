//! Reads the log of a container with a terminal. The Docker API sends it without frames. The client library would keep output
//! without a line break in memory, and return the times of its parts as text.

use std::io;

use bollard::Docker;
use bollard::container::LogOutput;
use bollard::errors::Error;
use bollard::query_parameters::LogsOptions;
use bytes::{Buf, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use http_body_util::BodyExt;
use hyper::Request;
use tokio_util::codec::{Decoder, FramedRead, LengthDelimitedCodec};
use tokio_util::io::StreamReader;

use crate::client::Client;
use crate::config::Engine;
use crate::http::{self, LIBPOD};

/// Length of Docker's time with the space after it.
const TIME: usize = 31;
/// Docker splits lines at 16 KiB, and replaces an invalid byte with three bytes.
const MAX_MESSAGE: usize = 64 << 10;

pub(crate) fn open(
    client: &Client,
    docker: &Docker,
    id: &str,
    options: &LogsOptions,
) -> BoxStream<'static, Result<LogOutput, Error>> {
    let (engine, address) = (client.engine(), client.address());
    let api = if engine == Engine::Podman { LIBPOD.to_owned() } else { format!("/v{}", docker.client_version()) };
    let LogsOptions { follow, since, tail, .. } = options;
    let path =
        format!("{api}/containers/{id}/logs?stdout=true&stderr=true&timestamps=true&follow={follow}&since={since}&tail={tail}");
    let messages = async move {
        let body = http::send(&address, Request::get(path), String::new()).await?.into_body();
        let reader = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
        let messages = match engine {
            Engine::Docker => FramedRead::new(reader, Unframed).boxed(),
            // The native API has frames also for a terminal: four bytes for the source, and four for the length.
            Engine::Podman => LengthDelimitedCodec::builder().length_field_offset(4).new_read(reader).boxed(),
        };
        Ok::<_, Error>(messages.map(|message| Ok(LogOutput::Console { message: message?.freeze() })))
    };
    stream::once(messages).try_flatten().boxed()
}

/// A message ends with a line break, or before its time appears again: all parts of a line have the same time.
struct Unframed;

impl Decoder for Unframed {
    type Item = BytesMut;
    type Error = io::Error;

    fn decode(&mut self, received: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        let Some(time) = received.get(..TIME) else { return Ok(None) };
        let is_end = |end: &usize| received[end - 1] == b'\n' || received[*end..].starts_with(time) || *end == MAX_MESSAGE;
        Ok((TIME..=received.len()).find(is_end).map(|end| received.split_to(end)))
    }

    fn decode_eof(&mut self, received: &mut BytesMut) -> io::Result<Option<BytesMut>> {
        Ok(self.decode(received)?.or_else(|| received.has_remaining().then(|| received.split())))
    }
}
