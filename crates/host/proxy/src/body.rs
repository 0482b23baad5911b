//! Passes on bodies frame by frame, and records their progress.

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;

use crate::answer::Failure;
use crate::exchange::{Active, Exchange, Flow, Progress};
use crate::headers;
use crate::link::Link;
use crate::rules::Gzip;
use crate::worker::Tick;

pub(crate) type Polled = Poll<Option<Result<Frame<Bytes>, Failure>>>;

/// `complete` means that the body has no further data.
fn record(flow: &Flow, polled: &Polled, complete: bool, now: Tick) {
    flow.progress.set(match (polled, flow.progress.get()) {
        (Poll::Pending, same @ Progress::Sender(_)) | (Poll::Ready(Some(Err(_))), same) => same,
        (Poll::Pending, _) => Progress::Sender(now),
        (Poll::Ready(None), _) => Progress::Done(now),
        (Poll::Ready(Some(Ok(frame))), _) => {
            flow.bytes.set(flow.bytes.get() + frame.data_ref().map_or(0, Bytes::len) as u64);
            if complete || frame.is_trailers() { Progress::Done(now) } else { Progress::Receiver(now) }
        }
    });
}

/// Reads the request body of an exchange. None is an empty body.
pub(crate) struct RequestBody(pub(crate) Option<Rc<Exchange>>);

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        let Some(exchange) = &self.0 else { return Poll::Ready(None) };
        let mut body = exchange.body.borrow_mut();
        let Some(body) = body.as_mut() else { return Poll::Ready(Some(Err(Failure::Cancelled))) };
        let mut polled = Pin::new(&mut *body).poll_frame(cx);
        exchange.body_reader.set(polled.is_pending().then(|| cx.waker().clone()));
        match &mut polled {
            Poll::Ready(Some(Ok(frame))) => frame.trailers_mut().into_iter().for_each(headers::clean_trailers),
            Poll::Ready(Some(Err(failure))) => exchange.fail(*failure),
            _ => {}
        }
        let complete = body.is_end_stream() || body.size_hint().exact() == Some(0);
        record(&exchange.upload, &polled, complete, exchange.client.worker.now());
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        let Some(exchange) = &self.0 else { return SizeHint::with_exact(0) };
        exchange.body.borrow().as_ref().map_or_default(Body::size_hint)
    }
}

/// The origin of a response body.
pub(crate) enum Source {
    Local(Bytes),
    Instance(Incoming, Link),
}

impl Source {
    fn poll(&mut self, cx: &mut Context<'_>) -> Polled {
        match self {
            Self::Local(text) => Poll::Ready((!text.is_empty()).then(|| Ok(Frame::data(std::mem::take(text))))),
            Self::Instance(body, link) => link.poll_body(body, cx).map_err(|_| Failure::BadResponse),
        }
    }
}

impl Default for Source {
    fn default() -> Self {
        Self::Local(Bytes::new())
    }
}

/// The body for the client. Dropping it ends the exchange, and returns the connection of the instance to the pool.
#[derive(Default)]
pub(crate) struct ResponseBody {
    source: Source,
    gzip: Option<Box<Gzip>>,
    exchange: Option<Active>,
    /// The error for the next poll.
    broken: Option<Failure>,
}

impl ResponseBody {
    pub(crate) fn new(source: Source, gzip: Option<Box<Gzip>>, exchange: Active) -> Self {
        match &source {
            Source::Instance(body, _) => exchange.download.is_stream.set(body.size_hint().exact().is_none()),
            Source::Local(_) => exchange.upload.progress.set(Progress::NotStarted),
        }
        exchange.download.progress.set(Progress::Receiver(exchange.client.worker.now()));
        Self { source, gzip, exchange: Some(exchange), broken: None }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Polled {
        if let Some(failure) = self.broken {
            return Poll::Ready(Some(Err(failure)));
        }
        let Self { source, gzip, .. } = &mut *self;
        let polled = match gzip {
            None => source.poll(cx),
            Some(gzip) => gzip.poll(cx, |cx| source.poll(cx)),
        };
        if let Some(exchange) = &self.exchange {
            // The last frame can also wait for an HTTP/2 client, so its deadline stays.
            record(&exchange.download, &polled, false, exchange.client.worker.now());
            if let Poll::Ready(Some(Err(failure))) = polled {
                exchange.fail(failure);
                // An error discards the unsent output. A client without any response could repeat its request.
                self.broken = Some(failure);
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        match &self.source {
            _ if self.gzip.is_some() => false,
            Source::Local(text) => text.is_empty(),
            Source::Instance(body, _) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            _ if self.gzip.is_some() => SizeHint::default(),
            Source::Local(text) => SizeHint::with_exact(text.len() as u64),
            Source::Instance(body, _) => body.size_hint(),
        }
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        if let (Source::Instance(body, Link::Http1(link)), Some(exchange)) = (std::mem::take(&mut self.source), &self.exchange)
            && (body.is_end_stream() || exchange.download.is_done())
            && let Some(lease) = &*exchange.lease.borrow()
        {
            exchange.client.worker.pool.put(&lease.0, link);
        }
    }
}
