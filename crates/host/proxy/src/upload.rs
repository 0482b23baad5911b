//! The body of a request, as the client sends it.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;

use crate::answer::Failure;

pub(crate) enum Upload {
    Http1(Incoming),
    Http2 {
        stream: RecvStream,
        /// h2 resets a stream whose data differs from its `Content-Length`.
        remaining: Option<u64>,
    },
}

impl Upload {
    pub(crate) fn http2(stream: RecvStream, headers: &HeaderMap) -> Self {
        Self::Http2 { stream, remaining: headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok()) }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Failure>>> {
        let (stream, remaining) = match self.get_mut() {
            Self::Http1(body) => return Pin::new(body).poll_frame(cx).map_err(|_| Failure::BadBody),
            Self::Http2 { stream, remaining } => (stream, remaining),
        };
        let frame = match ready!(stream.poll_data(cx)) {
            Some(Ok(data)) => {
                let _ = stream.flow_control().release_capacity(data.len());
                *remaining = remaining.map(|bytes| bytes.saturating_sub(data.len() as u64));
                Some(Ok(Frame::data(data)))
            }
            Some(Err(error)) => Some(Err(error)),
            None => ready!(stream.poll_trailers(cx)).map(|trailers| trailers.map(Frame::trailers)).transpose(),
        };
        // After a reset, the instance must not get a part as a whole body.
        if frame.is_none() && !stream.is_end_stream() {
            return Poll::Ready(Some(Err(Failure::BadBody)));
        }
        Poll::Ready(frame).map_err(|_| Failure::BadBody)
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Http1(body) => body.is_end_stream(),
            Self::Http2 { stream, .. } => stream.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Http1(body) => body.size_hint(),
            Self::Http2 { remaining, .. } => remaining.map_or_default(SizeHint::with_exact),
        }
    }
}
