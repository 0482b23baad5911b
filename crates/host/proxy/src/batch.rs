//! Joins the frames of an HTTP/2 connection into few writes.
//!
//! The library flushes after each data frame. Each response would then need its own TLS record and system call.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

/// The size of one TLS record. Larger writes bypass the buffer.
const BATCH_BYTES: usize = 16 * 1024;

/// A stream that ignores flushes. [`Self::drive`] flushes instead.
pub(crate) struct Batch<S>(RefCell<BufWriter<S>>);

impl<S: AsyncWrite + Unpin> Batch<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self(RefCell::new(BufWriter::with_capacity(BATCH_BYTES, stream)))
    }

    /// Runs the future that uses the stream, and flushes whenever it waits. The future must shut the stream down at its end.
    pub(crate) async fn drive(&self, user: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        let mut user = pin!(user);
        poll_fn(|cx| {
            let result = user.as_mut().poll(cx);
            if result.is_pending() {
                let _ = Pin::new(&mut *self.0.borrow_mut()).poll_flush(cx)?;
            }
            result
        })
        .await
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for &Batch<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for &Batch<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_write(cx, data)
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_write_vectored(cx, data)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_shutdown(cx)
    }
}
