//! The socket of a client. It reports its progress, and can look ahead.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::client::{Client, Phase};
use crate::limits::TCP_KEEPALIVE;

/// Sets the options of a connection to a client or an instance.
pub(crate) fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(TCP_KEEPALIVE).with_interval(TCP_KEEPALIVE).with_retries(3);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

pub(crate) struct Socket {
    stream: TcpStream,
    client: Rc<Client>,
    ahead: Vec<u8>,
}

impl Socket {
    /// The stream must be non-blocking.
    pub(crate) fn new(stream: std::net::TcpStream, client: Rc<Client>) -> io::Result<Self> {
        let stream = TcpStream::from_std(stream)?;
        configure(&stream)?;
        Ok(Self { stream, client, ahead: Vec::new() })
    }

    /// Waits for the next `length` bytes, without consuming them.
    pub(crate) async fn peek(&mut self, length: usize) -> io::Result<&[u8]> {
        while self.ahead.len() < length {
            self.ahead.reserve(1024);
            if self.stream.read_buf(&mut self.ahead).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(&self.ahead[..length])
    }

    /// Removes bytes that [`Self::peek`] has returned.
    pub(crate) fn consume(&mut self, length: usize) {
        self.ahead = self.ahead.split_off(length);
    }

    fn record_write(&self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let client = &self.client;
        if result.is_pending() {
            // The first blocked write sets the time, so that later attempts do not extend the deadline.
            client.blocked.set(client.blocked.get().or(Some(client.worker.now())));
            return result;
        }
        client.blocked.set(None);
        match client.phase.get() {
            // The end of a response can still be in the buffer of hyper, so the idle time starts with the last write.
            Phase::Idle(_) if !client.http2.get() => client.enter(Phase::Idle),
            Phase::HalfClosed(_) => client.enter(Phase::HalfClosed),
            _ => {}
        }
        result
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.ahead.is_empty() {
            let length = self.ahead.len().min(buffer.remaining());
            buffer.put_slice(&self.ahead[..length]);
            self.consume(length);
            return Poll::Ready(Ok(()));
        }
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        match self.client.phase.get() {
            // The first byte of a request starts the deadline for its header. Further bytes do not extend it.
            Phase::Idle(_) if !self.client.http2.get() => self.client.enter(Phase::Header),
            Phase::HalfClosed(_) => self.client.enter(Phase::HalfClosed),
            Phase::Linger { start, .. } => self.client.phase.set(Phase::Linger { start, input: self.client.worker.now() }),
            _ => {}
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, data);
        self.record_write(result)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        if let [only] = data {
            return self.poll_write(cx, only);
        }
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, data);
        self.record_write(result)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
