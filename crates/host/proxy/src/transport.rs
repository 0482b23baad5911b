//! The byte stream to an instance.

use std::cell::Cell;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::escape;

pub(crate) enum Transport {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Drop for Transport {
    /// Some servers log an error if TLS ends without its last message.
    fn drop(&mut self) {
        if let Self::Tls(stream) = self {
            let _ = Pin::new(stream).poll_shutdown(&mut Context::from_waker(Waker::noop()));
        }
    }
}

macro_rules! either {
    ($transport:expr, $method:ident($($argument:expr),*)) => {
        match $transport.get_mut() {
            Transport::Plain(stream) => Pin::new(stream).$method($($argument),*),
            Transport::Tls(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl AsyncRead for Transport {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match either!(self, poll_read(cx, buffer)) {
            // Many servers close without the last message of TLS. HTTP still detects a body that is shorter than announced.
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            other => other,
        }
    }
}

impl AsyncWrite for Transport {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, poll_write(cx, data))
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        either!(self, poll_write_vectored(cx, data))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown(cx))
    }
}

/// The state of an [`Http1Stream`] that its link needs while hyper owns the stream.
#[derive(Default)]
pub(crate) struct Output {
    /// The next output starts with a request line whose target is escaped.
    pub(crate) escaped: Cell<bool>,
    /// A part of the request has not left the proxy.
    pub(crate) blocked: Cell<bool>,
}

/// Restores escaped targets, and keeps reading after a failed write.
pub(crate) struct Http1Stream {
    pub(crate) transport: Transport,
    output: Rc<Output>,
    /// The written bytes of the restored line.
    written: usize,
    closed: bool,
}

impl Http1Stream {
    pub(crate) fn new(transport: Transport, output: Rc<Output>) -> Self {
        Self { transport, output, written: 0, closed: false }
    }

    /// An instance that rejects an upload answers and closes. hyper would report the failed write, and not read the answer.
    /// So the write waits for ever, and the next reads return the answer or the error.
    fn write_with<T>(&mut self, write: impl FnOnce(Pin<&mut Transport>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let result = match if self.closed { Poll::Pending } else { write(Pin::new(&mut self.transport)) } {
            Poll::Ready(Err(error)) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => {
                self.closed = true;
                Poll::Pending
            }
            other => other,
        };
        self.output.blocked.set(result.is_pending());
        result
    }

    /// hyper offers the same data again after each pause.
    fn write_request_line(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let end = memchr::memchr(b'\n', data).ok_or(ErrorKind::InvalidInput)? + 1;
        let line = escape::restore(str::from_utf8(&data[..end]).map_err(io::Error::other)?);
        while let rest @ [_, ..] = &line[self.written..] {
            match ready!(self.write_with(|transport| transport.poll_write(cx, rest)))? {
                0 => return Poll::Ready(Ok(0)),
                length => self.written += length,
            }
        }
        self.written = 0;
        self.output.escaped.set(false);
        Poll::Ready(Ok(end))
    }
}

impl AsyncRead for Http1Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.transport).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Http1Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        if self.output.escaped.get() {
            return self.write_request_line(cx, data);
        }
        self.write_with(|transport| transport.poll_write(cx, data))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write_with(|transport| transport.poll_flush(cx))
    }

    /// The link closes the socket instead. A shutdown of TLS can wait for an instance that no longer reads.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
