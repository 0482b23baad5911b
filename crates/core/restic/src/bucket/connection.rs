//! HTTP connections that end when no byte moves.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo};
use ring_api::tls::{System, authorities, client_config};
use rustls::pki_types::ServerName;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_rustls::TlsConnector;
use tower::{Service, ServiceExt};

use crate::error::{Error, Result};

const CONNECT_TIME: Duration = Duration::from_secs(30);
/// In bytes. The kernel would otherwise accept megabytes at once, and a slow link would look silent while it sends them.
const MAX_UNSENT: u32 = 128 << 10;

pub(super) type Failure = Box<dyn std::error::Error + Send + Sync>;
pub(super) type Client = hyper_util::client::legacy::Client<Connector, Full<Bytes>>;

/// Trusts the certificates in `authority`, and those of the host.
pub(super) fn tls(authority: Option<&str>) -> Result<TlsConnector> {
    let further = authority.map(|pem| authorities(pem.as_bytes())).transpose();
    let further = further.map_err(|error| Error::new(format!("{error}: correct the file of --ca-file")))?;
    Ok(Arc::new(client_config(|provider| System::new(&further.unwrap_or_default(), provider))).into())
}

/// The client uses no proxy, and follows no redirect.
pub(super) fn client(tls: Option<TlsConnector>, silence: Duration) -> Client {
    // Without vectored writes, hyper copies each pack into its buffer.
    hyper_util::client::legacy::Client::builder(TokioExecutor::new()).http1_writev(true).build(Connector { tls, silence })
}

#[derive(Clone)]
pub(super) struct Connector {
    tls: Option<TlsConnector>,
    silence: Duration,
}

impl Connector {
    async fn connect(self, uri: Uri) -> std::result::Result<TokioIo<Box<dyn Stream>>, Failure> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_keepalive(Some(CONNECT_TIME));
        // This limit is divided among the addresses of the host. The outer one also covers the name lookup.
        tcp.set_connect_timeout(Some(CONNECT_TIME.min(self.silence)));
        let socket = timeout(self.silence, tcp.oneshot(uri.clone())).await.map_err(|_| silent())??;
        let socket = Watched::new(socket.into_inner(), self.silence);
        let Some(tls) = self.tls else { return Ok(TokioIo::new(Box::new(socket))) };
        let name = ServerName::try_from(uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned())?;
        Ok(TokioIo::new(Box::new(tls.connect(name, socket).await?)))
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = Failure;
    type Future = Pin<Box<dyn Future<Output = std::result::Result<Self::Response, Failure>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<std::result::Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

fn silent() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "no reply")
}

/// Fails after `silence` without a byte in either direction.
struct Watched {
    socket: TcpStream,
    silence: Duration,
    moved: Instant,
    alarm: Pin<Box<Sleep>>,
}

impl Watched {
    fn new(socket: TcpStream, silence: Duration) -> Self {
        // Some sandboxes lack this option, and only very slow links need it.
        let _ = SockRef::from(&socket).set_tcp_notsent_lowat(MAX_UNSENT);
        Self { socket, silence, moved: Instant::now(), alarm: Box::pin(sleep(silence)) }
    }

    fn watch<T>(&mut self, context: &mut Context<'_>, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.moved = Instant::now();
            return result;
        }
        loop {
            ready!(self.alarm.as_mut().poll(context));
            if self.moved.elapsed() >= self.silence {
                return Poll::Ready(Err(silent()));
            }
            self.alarm.as_mut().reset(self.moved + self.silence);
        }
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let result = Pin::new(&mut self.socket).poll_read(context, buffer);
        self.watch(context, result)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(data)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.socket).poll_write_vectored(context, data);
        self.watch(context, result)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn pair(silence: Duration) -> (Watched, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (Watched::new(socket, silence), listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn buffered_bytes_are_no_progress() {
        let ((mut socket, _peer), mut accepted) = (pair(Duration::from_millis(200)).await, 0);
        let error = loop {
            match socket.write(&[0; 4096]).await {
                Ok(count) => accepted += count,
                Err(error) => break error,
            }
        };
        assert!(error.kind() == ErrorKind::TimedOut && accepted < 1 << 20, "{error} after {accepted} bytes");
    }

    #[tokio::test]
    async fn an_upload_extends_the_wait_for_its_reply() {
        let (mut socket, _peer) = pair(Duration::from_hours(1)).await;
        socket.moved = socket.moved.checked_sub(Duration::from_hours(2)).unwrap();
        socket.alarm.as_mut().reset(socket.moved);
        assert_eq!(socket.read_u8().await.unwrap_err().kind(), ErrorKind::TimedOut);
        socket.write_u8(0).await.unwrap();
        assert!(timeout(Duration::from_millis(20), socket.read_u8()).await.is_err());
    }
}
