//! Serves a client connection with HTTP/1.

mod chunks;
mod heads;

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::Pin;
use std::rc::Rc;

use http::{HeaderName, Request};
use http_body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1::{Builder, Parts};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::answer::Failure;
use crate::client::Client;
use crate::exchange::Active;
use crate::forwarded::Peer;
use crate::limits::MAX_HEADER_BYTES;
use crate::request;
use crate::screen::Screen;
use crate::upload::Upload;
use heads::Heads;

pub(crate) async fn serve(client: Rc<Client>, peer: Rc<Peer>, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let (upgrade, heads) = (Cell::new(None), RefCell::new(Heads::new(client.clone(), peer.clone())));
    let service = service_fn(|request: Request<Incoming>| {
        let exchange = Active::new(client.clone(), peer.clone());
        exchange.escaped.set(heads.borrow_mut().accept(request.body().size_hint().exact()));
        request::handle(exchange, request.map(Upload::Http1), Some(&upgrade))
    });
    let mut builder = Builder::new();
    builder.header_read_timeout(None).max_header_size(MAX_HEADER_BYTES).max_buf_size(2 * MAX_HEADER_BYTES).writev(false);
    let mut unread = Vec::new();
    loop {
        let mut connection = builder.serve_connection(TokioIo::new(Screen::new(&mut stream, &heads, unread)), &service);
        let error = match Pin::new(&mut connection).await {
            // Without a shutdown of TLS, the client can recognise an incomplete response.
            Err(error) if !error.is_parse() => return Err(io::Error::other(error)),
            result => result.err(),
        };
        let Parts { io, read_buf, .. } = connection.into_parts();
        let (_, held) = io.into_inner().into_parts();
        if let Some(tunnel) = upgrade.take() {
            heads.borrow_mut().stop();
            return tunnel.run(stream, [&read_buf[..], &held].concat().into()).await;
        }
        let Some(error) = error else { break };
        let unanswered = heads.borrow().has_hidden_answer();
        if unanswered && let Some(head) = tidy(&read_buf) {
            heads.borrow_mut().restart();
            unread = [head, held].concat();
            continue;
        }
        let failure = reason(&error);
        heads.borrow_mut().reject(failure);
        if unanswered {
            stream.write_all(failure.http1_response(&client.worker.date()).as_bytes()).await?;
        }
        break;
    }
    stream.shutdown().await?;
    client.linger(stream).await
}

/// hyper reveals the kind of most errors only in their text.
fn reason(error: &hyper::Error) -> Failure {
    match error.to_string() {
        _ if error.is_parse_too_large() => Failure::LargeHeader,
        text if text.contains("URI") => Failure::BadTarget,
        text if text.contains("content-length") || text.contains("transfer-encoding") => Failure::BadLength,
        text if text.contains("header") => Failure::BadField,
        _ => Failure::BadRequest,
    }
}

/// Corrects the harmless faults of a head that hyper has rejected. None if it has no such fault.
fn tidy(head: &[u8]) -> Option<Vec<u8>> {
    let text = head.strip_suffix(b"\n").filter(|text| text.ends_with(b"\n") || text.ends_with(b"\n\r"))?;
    let lines = text.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let mut lines = lines.filter(|line| !line.is_empty());
    let first = lines.next()?;
    let [method, target, version] = heads::words(first)?;
    let version = if let [b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'2'..=b'9'] = version { b"HTTP/1.1" } else { version };
    let mut new = [method, target, version].join(&b' ');
    let mut changed = new != first;
    for line in lines {
        let name = line.split(|byte| *byte == b':').next()?;
        // With white space in a name, a proxy in front of this one can have read another length.
        if name.is_empty() || name.iter().any(|byte| *byte <= b' ' || *byte == 0x7f) || line.contains(&b'\r') {
            return None;
        }
        let (is_valid, has_colon) = (HeaderName::from_bytes(name).is_ok(), name.len() < line.len());
        if is_valid {
            new.extend(b"\r\n".iter().chain(line).chain((!has_colon).then_some(&b':')));
        } else if is_framing(name) {
            return None;
        }
        changed |= !(is_valid && has_colon);
    }
    new.extend(b"\r\n\r\n");
    changed.then_some(new)
}

/// Whether a lenient parser can read an invalid name as that of a field with the length.
fn is_framing(name: &[u8]) -> bool {
    let name = String::from_utf8_lossy(name).to_lowercase();
    name.contains("length") || name.contains("encoding")
}
