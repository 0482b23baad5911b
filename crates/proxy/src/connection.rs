//! Serves one client connection: PROXY header, TLS, and then HTTP/1, HTTP/2 or a TCP route.

use std::cell::Cell;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;

use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::batch::Batch;
use crate::client::{Client, Phase};
use crate::exchange::Active;
use crate::forwarded::Peer;
use crate::limits::{CONNECTION_WINDOW, MAX_HEADER_BYTES, MAX_RESETS, MAX_STREAMS, STREAM_WINDOW};
use crate::listener::{Accepted, ListenerKind};
use crate::socket::Socket;
use crate::{proxy_protocol, request, tunnel};

pub(crate) async fn serve(client: Rc<Client>, accepted: Accepted) {
    let peer = accepted.peer;
    if let Err(error) = run(client, accepted).await {
        tracing::debug!(%peer, %error, "a client connection failed");
    }
}

async fn run(client: Rc<Client>, accepted: Accepted) -> io::Result<()> {
    let Accepted { stream, peer, kind, permit: _permit } = accepted;
    let shared = &client.worker.shared;
    let mut ends = (peer, stream.local_addr()?);
    let mut socket = Socket::new(stream, client.clone())?;
    if shared.table.load().expects_proxy_header(peer.ip()) {
        ends = proxy_protocol::read(&mut socket).await?.unwrap_or(ends);
    }
    let peer = Rc::new(Peer::new(ends.0, ends.1, kind == ListenerKind::Https)?);
    // The boxes limit the memory of a connection to that of its own protocol.
    match kind {
        ListenerKind::Tcp(port) => Box::pin(tunnel::serve_tcp(Active::new(client, peer), socket, port)).await,
        ListenerKind::Http if socket.peek(4).await? == b"PRI " => Box::pin(serve_http2(client, peer, socket)).await,
        ListenerKind::Http => Box::pin(serve_http1(client, peer, socket)).await,
        ListenerKind::Https => {
            let stream = Box::new(Box::pin(shared.tls.accept(socket)).await?);
            if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
                Box::pin(serve_http2(client, peer, stream)).await
            } else {
                Box::pin(serve_http1(client, peer, stream)).await
            }
        }
    }
}

async fn serve_http1(client: Rc<Client>, peer: Rc<Peer>, stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let upgrade = Cell::new(None);
    let service = service_fn(|request| request::handle(Active::new(client.clone(), peer.clone()), request, Some(&upgrade)));
    let mut connection = http1::Builder::new()
        .header_read_timeout(None)
        .max_header_size(MAX_HEADER_BYTES)
        .max_buf_size(2 * MAX_HEADER_BYTES)
        .writev(false)
        .serve_connection(TokioIo::new(stream), service);
    // Without a shutdown of TLS, the client can recognise an incomplete response.
    if let Err(error) = Pin::new(&mut connection).await
        && !error.is_parse()
    {
        return Err(io::Error::other(error));
    }
    let http1::Parts { io, read_buf, .. } = connection.into_parts();
    let mut stream = io.into_inner();
    if let Some(tunnel) = upgrade.take() {
        return tunnel.run(stream, read_buf).await;
    }
    client.enter(Phase::Linger);
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}

async fn serve_http2(client: Rc<Client>, peer: Rc<Peer>, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    client.http2.set(true);
    let batch = Batch::new(&mut stream);
    batch.drive(serve_streams(&client, &peer, &batch)).await?;
    drop(batch);
    client.enter(Phase::Linger);
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}

async fn serve_streams(client: &Rc<Client>, peer: &Rc<Peer>, stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    // The future is large. Without the box, hyper and tokio copy it several times.
    let service = service_fn(|request| Box::pin(request::handle(Active::new(client.clone(), peer.clone()), request, None)));
    let mut builder = http2::Builder::new(StreamExecutor(client.clone()));
    builder
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_RESETS)
        .max_local_error_reset_streams(MAX_RESETS)
        .max_header_list_size(MAX_HEADER_BYTES as u32)
        .max_send_buf_size(MAX_HEADER_BYTES)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let result = tokio::select! {
        biased;
        result = &mut connection => result,
        () = client.go_away.notified() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    result.map_err(io::Error::other)
}

/// Starts the task of an HTTP/2 stream. hyper calls it directly after the service, so the task belongs to the newest request.
#[derive(Clone)]
struct StreamExecutor(Rc<Client>);

impl<F: Future + 'static> hyper::rt::Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        self.0.set_stream_task(tokio::task::spawn_local(stream).abort_handle());
    }
}
