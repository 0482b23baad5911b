//! A connection to an instance.
//!
//! An HTTP/1 connection has no task. The task of the request polls it, and then polls its results without a waker.
//! A short request so needs only two wake-ups: one for the request, and one for the response.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::Bytes;
use http::{Request, Response};
use http_body::{Body, Frame};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper_util::rt::TokioIo;
use ring_types::ingress::RouteProtocol;
use tokio::task::coop::unconstrained;
use tokio::task::spawn_local;

use crate::body::RequestBody;
use crate::exchange::Exchange;
use crate::limits::{MAX_HEADER_BYTES, MAX_STREAMS, STREAM_WINDOW};
use crate::transport::{Http1Stream, Output, Transport};

pub(crate) enum Link {
    Http1(Box<Http1>),
    /// The pool and each request have one reference.
    Http2(Rc<Http2>),
}

pub(crate) struct Http1 {
    sender: http1::SendRequest<RequestBody>,
    /// None after its end. hyper returns unsent requests only when the connection is dropped.
    connection: Option<http1::Connection<TokioIo<Http1Stream>, RequestBody>>,
    /// The socket and its unread bytes after the end, for an upgrade.
    pub(crate) remains: Option<(Transport, Bytes)>,
    pub(crate) output: Rc<Output>,
    pub(crate) reusable: bool,
}

pub(crate) struct Http2 {
    sender: http2::SendRequest<RequestBody>,
    max_streams: Rc<Cell<usize>>,
    pub(crate) used: Cell<Instant>,
    /// A request has failed, so the connection gets no further requests.
    pub(crate) failed: Cell<bool>,
}

/// A failed attempt.
pub(crate) struct SendError {
    /// The instance has certainly received no byte.
    pub(crate) unsent: bool,
}

/// Polls without a waker. The budget of tokio must not apply, because nothing would repeat the poll.
fn poll_now<F: Future + Unpin>(future: F) -> Poll<F::Output> {
    pin!(unconstrained(future)).poll(&mut Context::from_waker(Waker::noop()))
}

impl Http1 {
    /// Reads and writes. The result is ready when the connection has ended.
    pub(crate) fn drive(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.connection.as_mut().is_some_and(|connection| Pin::new(connection).poll(cx).is_pending()) {
            return Poll::Pending;
        }
        if let Some(parts) = self.connection.take().map(http1::Connection::into_parts) {
            self.remains = Some((parts.io.into_inner().transport, parts.read_buf));
        }
        Poll::Ready(())
    }

    /// Whether the connection can send a request. hyper ends it after surplus bytes, or if the instance has closed it.
    pub(crate) fn is_usable(&mut self) -> bool {
        // The first poll can only complete the previous response.
        (0..2).any(|_| poll_now(poll_fn(|cx| self.drive(cx))).is_pending() && self.sender.is_ready())
    }

    pub(crate) fn is_idle(&mut self) -> bool {
        self.sender.is_ready() || self.is_usable()
    }
}

impl Http2 {
    pub(crate) fn is_usable(&self) -> bool {
        !self.failed.get() && !self.sender.is_closed()
    }

    pub(crate) fn has_room(self: &Rc<Self>) -> bool {
        // The count includes the reference of the pool, so at the limit one stream is still free.
        Rc::strong_count(self) <= self.max_streams.get()
    }
}

impl Link {
    pub(crate) async fn open(stream: Transport, protocol: RouteProtocol) -> hyper::Result<Self> {
        if protocol != RouteProtocol::H2c {
            let mut builder = http1::Builder::new();
            builder.max_header_size(MAX_HEADER_BYTES).max_buf_size(2 * MAX_HEADER_BYTES).writev(false);
            let output = Rc::<Output>::default();
            let (sender, connection) = builder.handshake(TokioIo::new(Http1Stream::new(stream, output.clone()))).await?;
            let link = Http1 { sender, connection: Some(connection), remains: None, output, reusable: true };
            return Ok(Self::Http1(Box::new(link)));
        }
        // The window covers all streams, so slow clients cannot block the responses of other clients.
        let (sender, mut connection) = http2::Builder::new(LocalExecutor)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(STREAM_WINDOW * MAX_STREAMS)
            .max_header_list_size(MAX_HEADER_BYTES as u32)
            .max_send_buf_size(MAX_HEADER_BYTES)
            .handshake(TokioIo::new(stream))
            .await?;
        let max_streams = Rc::new(Cell::new(MAX_STREAMS as usize));
        let link = Http2 { sender, max_streams: max_streams.clone(), used: Cell::new(Instant::now()), failed: Cell::new(false) };
        spawn_local(poll_fn(move |cx| {
            max_streams.set(connection.current_max_send_streams().min(MAX_STREAMS as usize));
            Pin::new(&mut connection).poll(cx)
        }));
        Ok(Self::Http2(Rc::new(link)))
    }

    /// Sends a request, and waits for the response header or a failure of the exchange.
    pub(crate) fn send(
        &mut self,
        request: Request<RequestBody>,
        exchange: &Exchange,
    ) -> impl Future<Output = Result<Response<Incoming>, SendError>> {
        // In an `async fn`, the future of each caller would have room for two copies of the request.
        let mut response: Pin<Box<dyn Future<Output = _>>> = match self {
            Self::Http1(link) => {
                link.output.escaped.set(exchange.escaped.get());
                Box::pin(link.sender.try_send_request(request))
            }
            Self::Http2(link) => Box::pin(link.sender.clone().try_send_request(request)),
        };
        poll_fn(move |cx| {
            let Self::Http1(link) = self else { return wait(response.as_mut().poll(cx), exchange, cx) };
            let _ = link.drive(cx);
            wait(poll_now(&mut response), exchange, cx)
        })
    }

    pub(crate) fn poll_body(&mut self, body: &mut Incoming, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let mut frame = poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx));
        let Self::Http1(link) = self else { return Pin::new(&mut frame).poll(cx) };
        if let ready @ Poll::Ready(_) = poll_now(&mut frame) {
            return ready;
        }
        let _ = link.drive(cx);
        poll_now(frame)
    }
}

fn wait<T, R>(polled: Poll<Result<T, TrySendError<R>>>, exchange: &Exchange, cx: &Context<'_>) -> Poll<Result<T, SendError>> {
    let polled = match exchange.failure.get() {
        Some(_) => Poll::Ready(Err(SendError { unsent: false })),
        None => polled.map_err(|mut error| {
            let unsent = error.take_message().is_some();
            tracing::debug!(error = ?error.error(), "a request to an instance failed");
            SendError { unsent }
        }),
    };
    exchange.waiter.replace(polled.is_pending().then(|| cx.waker().clone()));
    polled
}

#[derive(Clone)]
struct LocalExecutor;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        spawn_local(future);
    }
}
