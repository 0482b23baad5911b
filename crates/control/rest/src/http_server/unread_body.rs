//! Discards the rest of a request body after an early reply, such as 401 or 413.
//!
//! A dropped body resets the HTTP/2 stream or the TCP connection, and some clients then lose the reply that came before.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt as _;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The longest time for the rest of a body, and the longest pause in it.
const DISCARD_TIME: Duration = Duration::from_secs(30);
const DISCARD_PAUSE: Duration = Duration::from_secs(5);

/// Receives the body that a handler has dropped before its end.
pub(super) struct Unread(Option<oneshot::Receiver<Incoming>>);

impl Unread {
    pub(super) fn watch(body: Incoming) -> (Body, Self) {
        if body.is_end_stream() {
            return (Body::empty(), Self(None));
        }
        let (sender, receiver) = oneshot::channel();
        (Body::new(Watched(Some((body, sender)))), Self(Some(receiver)))
    }

    /// Reads the rest beside the reply. Most clients stop sending when they see the reply.
    pub(super) fn discard(self) {
        let Some(body) = self.0.and_then(|mut receiver| receiver.try_recv().ok()) else { return };
        let mut data = Body::new(body).into_data_stream();
        tokio::spawn(timeout(
            DISCARD_TIME,
            async move { while let Ok(Some(Ok(_))) = timeout(DISCARD_PAUSE, data.next()).await {} },
        ));
    }
}

/// None after the end of the body.
struct Watched(Option<(Incoming, oneshot::Sender<Incoming>)>);

impl HttpBody for Watched {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some((body, _)) = &mut self.0 else { return Poll::Ready(None) };
        let polled = Pin::new(body).poll_frame(cx);
        if matches!(polled, Poll::Ready(None | Some(Err(_)))) {
            self.0 = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.0.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.0.as_ref().map_or(SizeHint::with_exact(0), |(body, _)| body.size_hint())
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        if let Some((body, sender)) = self.0.take().filter(|(body, _)| !body.is_end_stream()) {
            let _ = sender.send(body);
        }
    }
}
