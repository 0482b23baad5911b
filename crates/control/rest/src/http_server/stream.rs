//! A client connection, plain or with TLS, with a timeout for clients that do not read.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};
use tokio_rustls::server::TlsStream;

use super::ConnectionPermit;

/// Longest time without progress while data waits for the client.
pub(super) const WRITE_TIMEOUT: Duration = Duration::from_mins(1);

/// The transport of a connection.
pub(super) enum Transport {
    Plain(TcpStream),
    /// TLS over TCP.
    Tls(Box<TlsStream<TcpStream>>),
}

/// An accepted connection, which counts for the connection limit until it is dropped.
pub(super) struct ClientStream {
    transport: Transport,
    _permit: ConnectionPermit,
    /// Runs while written data waits for the client.
    write_timer: Pin<Box<Sleep>>,
    write_pending: bool,
    write_timeout: Duration,
}

impl ClientStream {
    /// `patience` is the longest time without progress of a write.
    pub(super) fn new(wire: Transport, permit: ConnectionPermit, time_limit: Duration) -> Self {
        Self {
            transport: wire,
            _permit: permit,
            write_timer: Box::pin(sleep(time_limit)),
            write_pending: false,
            write_timeout: time_limit,
        }
    }

    fn transport(&mut self) -> Pin<&mut (dyn ReadWrite + '_)> {
        match &mut self.transport {
            Transport::Plain(tcp) => Pin::new(tcp),
            Transport::Tls(tls) => Pin::new(tls.as_mut()),
        }
    }

    /// Returns the result of a write, or an error after the timeout.
    fn check_progress<T>(&mut self, cx: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.write_pending = false;
            return written;
        }
        if !self.write_pending {
            self.write_pending = true;
            self.write_timer.as_mut().reset(Instant::now() + self.write_timeout);
        }
        ready!(self.write_timer.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read the response")))
    }
}

trait ReadWrite: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> ReadWrite for T {}

impl AsyncRead for ClientStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.transport().poll_read(cx, buf)
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = self.transport().poll_write(cx, buf);
        self.check_progress(cx, written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = self.transport().poll_flush(cx);
        self.check_progress(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ended = self.transport().poll_shutdown(cx);
        self.check_progress(cx, ended)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let written = self.transport().poll_write_vectored(cx, bufs);
        self.check_progress(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.transport {
            Transport::Plain(tcp) => tcp.is_write_vectored(),
            Transport::Tls(tls) => tls.is_write_vectored(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;
    use crate::client_subnet::ClientSubnet;

    #[tokio::test]
    async fn a_client_that_does_not_read_is_disconnected() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, from) = listener.accept().await.unwrap();
        let permit = ring_support::quota::Quota::new(1, 1).acquire(ClientSubnet::from_ip(from.ip())).unwrap();
        let mut stream = ClientStream::new(Transport::Plain(server), permit, Duration::from_millis(100));
        let block = vec![0; 1 << 20];
        let error = async {
            loop {
                if let Err(error) = stream.write_all(&block).await {
                    break error;
                }
            }
        };
        let error = tokio::time::timeout(WRITE_TIMEOUT / 2, error).await.unwrap();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut, "{error}");
        drop(client);
    }
}
