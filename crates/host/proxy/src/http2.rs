//! Serves a client connection with HTTP/2.
//!
//! The proxy uses h2 without hyper, because it needs the ids of streams and informational responses.

mod frames;
#[cfg(test)]
mod fuzz_tests;
mod hpack;
mod huffman;
mod stream;

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use bytes::Bytes;
use h2::server::Builder;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::access_log::LoggedRequest;
use crate::answer::Failure;
use crate::batch::Batch;
use crate::client::Client;
use crate::exchange::Active;
use crate::forwarded::Peer;
use crate::limits::{CONNECTION_WINDOW, MAX_HEADER_BYTES, MAX_RESETS, MAX_STREAMS, STREAM_WINDOW};
use crate::screen::Screen;
use frames::Frames;

pub(crate) async fn serve(client: Rc<Client>, peer: Rc<Peer>, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    client.http2.set(true);
    let batch = Batch::new(&mut stream);
    batch.drive(async { serve_streams(&client, &peer, &batch).await.map_err(io::Error::other) }).await?;
    drop(batch);
    client.linger(stream).await
}

async fn serve_streams(client: &Rc<Client>, peer: &Rc<Peer>, io: impl AsyncRead + AsyncWrite + Unpin) -> Result<(), h2::Error> {
    let frames = RefCell::new(Frames::new());
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_RESETS)
        .max_local_error_reset_streams(Some(MAX_RESETS))
        .max_header_list_size(MAX_HEADER_BYTES as u32)
        .max_send_buffer_size(MAX_HEADER_BYTES)
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    let mut connection = builder.handshake::<_, Bytes>(Screen::new(io, &frames, Vec::new())).await?;
    // h2 does not report the requests that it rejects. They are the opened streams that it skips.
    let log_skipped = |last: u32, failure| {
        while let Some(opened) = frames.borrow_mut().take_up_to(last) {
            let request = LoggedRequest::invalid("HTTP/2", None, opened.target.as_deref());
            Active::new(client.clone(), peer.clone()).reject(request, failure);
        }
    };
    let (mut go_away, mut closing) = (pin!(client.go_away.notified()), false);
    let result = poll_fn(|cx| {
        if !closing && go_away.as_mut().poll(cx).is_ready() {
            closing = true;
            connection.graceful_shutdown();
        }
        while let Poll::Ready(next) = connection.poll_accept(cx) {
            let Some((request, respond)) = next.transpose()? else { return Poll::Ready(Ok(())) };
            let id = respond.stream_id().as_u32();
            log_skipped(id - 1, Failure::BadStream);
            let target = frames.borrow_mut().take_up_to(id).and_then(|opened| opened.target);
            stream::start(Active::new(client.clone(), peer.clone()), request, target, respond);
        }
        let parsed = frames.borrow().parsed;
        log_skipped(parsed, Failure::BadStream);
        Poll::Pending
    })
    .await;
    let is_rejected = result.as_ref().is_err_and(h2::Error::is_library);
    log_skipped(u32::MAX, if is_rejected { Failure::BadStream } else { Failure::Cancelled });
    result
}
