//! Shows the input of a client to a filter before the HTTP library parses it.
//!
//! The libraries reject some requests that other servers accept, and do not report which. They alone decide where a message
//! ends, so a mistake of a filter cannot smuggle a request. Usual requests pass in the buffer of the library, without a copy.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A larger buffer is freed when it is empty, because most connections are idle.
const KEPT_BYTES: usize = 2048;

/// The decision about the start of the input.
pub(crate) enum Step {
    /// This many bytes pass unchanged. With zero, the filter needs more input.
    Pass(usize),
    /// This many bytes are replaced.
    Replace(usize, Vec<u8>),
}

pub(crate) trait Filter {
    /// `input` starts after the last decision, and is not empty.
    fn inspect(&mut self, input: &[u8]) -> Step;

    /// The library has received all decided bytes, and asks for more.
    fn on_demand(&mut self) {}

    /// The library has written all of its output.
    fn on_flush(&mut self) {}

    /// Whether the client must not get this output. Empty output is the end of the stream.
    fn hides(&mut self, _output: &[u8]) -> bool {
        false
    }
}

pub(crate) struct Screen<'a, S, F> {
    stream: S,
    filter: &'a RefCell<F>,
    held: Vec<u8>,
    /// The library has received `held[..sent]`, and may receive `held[sent..decided]`.
    sent: usize,
    decided: usize,
}

impl<'a, S, F: Filter> Screen<'a, S, F> {
    /// `held` precedes the input of the stream.
    pub(crate) fn new(stream: S, filter: &'a RefCell<F>, held: Vec<u8>) -> Self {
        Self { stream, filter, held, sent: 0, decided: 0 }
    }

    /// The stream, and the input that the library has not received.
    pub(crate) fn into_parts(mut self) -> (S, Vec<u8>) {
        self.held.drain(..self.sent);
        (self.stream, self.held)
    }

    fn apply(&mut self, step: Step) {
        self.decided += match step {
            Step::Pass(length) => length,
            Step::Replace(length, new) => {
                self.held.splice(self.decided..self.decided + length, new.iter().copied());
                new.len()
            }
        };
    }

    /// Whether the buffer has received held bytes.
    fn release(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        if self.sent == self.decided {
            self.apply(self.filter.borrow_mut().inspect(&self.held[self.decided..]));
        }
        let length = buffer.remaining().min(self.decided - self.sent);
        buffer.put_slice(&self.held[self.sent..self.sent + length]);
        self.sent += length;
        if self.sent == self.held.len() || length == 0 {
            self.held.drain(..self.sent);
            (self.decided, self.sent) = (self.decided - self.sent, 0);
            if self.held.is_empty() && self.held.capacity() > KEPT_BYTES {
                self.held = Vec::new();
            }
        }
        length > 0
    }
}

impl<S: AsyncRead + Unpin, F: Filter> AsyncRead for Screen<'_, S, F> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (this, start) = (self.get_mut(), buffer.filled().len());
        if this.sent == this.decided {
            this.filter.borrow_mut().on_demand();
        }
        while this.held.is_empty() || !this.release(buffer) {
            ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
            let input = &buffer.filled()[start..];
            if input.is_empty() {
                break;
            }
            let step = if this.held.is_empty() { this.filter.borrow_mut().inspect(input) } else { Step::Pass(0) };
            if let Step::Pass(length @ 1..) = step {
                this.held.extend_from_slice(&input[length..]);
                buffer.set_filled(start + length);
                break;
            }
            this.held.extend_from_slice(input);
            buffer.set_filled(start);
            this.apply(step);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin, F: Filter> AsyncWrite for Screen<'_, S, F> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if self.filter.borrow_mut().hides(data) {
            return Poll::Ready(Ok(data.len()));
        }
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    /// Only HTTP/2 uses this method, and it hides no output.
    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.filter.borrow_mut().on_flush();
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.filter.borrow_mut().hides(&[]) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
