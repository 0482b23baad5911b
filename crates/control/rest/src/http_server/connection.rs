//! Serves one client connection from accept to close.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ConnectInfo;
use axum::response::{IntoResponse as _, Response};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use ring_ca::tls::explain;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::stream::{ClientStream, Transport, WRITE_TIMEOUT};
use super::tls::ApiTls;
use super::unread_body::Unread;
use super::{ConnectionLimits, ConnectionPermit};
use crate::error::https_required;
use crate::rejection_metrics::{Limit, RejectionMetrics};
use crate::router::Api;

/// Largest size of the request headers in bytes. The HTTP library also limits HTTP/1.1 to 100 header lines.
const MAX_HEADER_BYTES: usize = 64 << 10;
/// Highest number of concurrent requests on one HTTP/2 connection.
const MAX_STREAMS: u32 = 128;
/// Interval of HTTP/2 pings, and the longest wait for their replies.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// First byte of a TLS connection: the type of a handshake record.
const TLS_HANDSHAKE: u8 = 0x16;

/// The protocol of a connection. The TLS handshake selects it, because a detection from the first bytes has no timeout and
/// accepts HTTP/2 without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Http1,
    Http2,
    PlainHttpOnTlsPort,
}

/// Serves client connections with or without TLS.
pub(super) struct ConnectionHandler {
    api: Api,
    tls: Option<Arc<ApiTls>>,
    handshake_timeout: Duration,
    http1: http1::Builder,
    http2: http2::Builder<TokioExecutor>,
    rejections: Arc<RejectionMetrics>,
}

impl ConnectionHandler {
    pub(super) fn new(api: Api, tls: Option<Arc<ApiTls>>, limits: ConnectionLimits, refusals: Arc<RejectionMetrics>) -> Self {
        Self {
            api,
            tls,
            handshake_timeout: limits.handshake_timeout,
            http1: http1(limits.header_timeout),
            http2: http2(),
            rejections: refusals,
        }
    }

    /// Serves a connection until it ends. After `stop` is cancelled, it ends with the current request.
    pub(super) async fn serve(
        self: Arc<Self>,
        tcp: TcpStream,
        address: SocketAddr,
        permit: ConnectionPermit,
        stop: &CancellationToken,
    ) {
        // With Nagle's algorithm, a reply can wait until the client acknowledges the previous one.
        let _ = tcp.set_nodelay(true);
        let Some((transport, protocol)) = self.negotiate(tcp, address).await else { return };
        let stream = TokioIo::new(ClientStream::new(transport, permit, WRITE_TIMEOUT));
        let answering = self.clone();
        let answer = service_fn(move |request| answering.clone().answer(request, address, protocol));
        let ended = if protocol == Protocol::Http2 {
            let connection = self.http2.serve_connection(stream, answer);
            serve_until_stopped(connection, http2::Connection::graceful_shutdown, stop).await
        } else {
            let connection = self.http1.serve_connection(stream, answer).with_upgrades();
            serve_until_stopped(connection, http1::UpgradeableConnection::graceful_shutdown, stop).await
        };
        if let Err(error) = ended {
            if error.is_parse_too_large() || error.is_timeout() {
                self.rejections.count(Limit::Head);
            }
            tracing::debug!(%address, "connection from {address} failed: {error}");
        }
    }

    async fn answer(
        self: Arc<Self>,
        request: Request<Incoming>,
        address: SocketAddr,
        protocol: Protocol,
    ) -> Result<Response, Infallible> {
        if protocol == Protocol::PlainHttpOnTlsPort {
            return Ok(https_required(request.headers()).into_response());
        }
        let (head, body) = request.into_parts();
        let (body, unread) = Unread::watch(body);
        let mut request = Request::from_parts(head, body);
        request.extensions_mut().insert(ConnectInfo(address));
        let response = self.api.answer(request).await;
        // A body that was too slow gets no more time.
        if response.status() != StatusCode::REQUEST_TIMEOUT {
            unread.discard();
        }
        Ok(response)
    }

    async fn negotiate(&self, tcp: TcpStream, address: SocketAddr) -> Option<(Transport, Protocol)> {
        let Some(tls) = &self.tls else { return Some((Transport::Plain(tcp), Protocol::Http1)) };
        match tokio::time::timeout(self.handshake_timeout, shake_hands(tcp, tls)).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(error)) => {
                tracing::debug!(%address, "TLS handshake with {address} failed: {}", explain(&error));
                None
            }
            Err(_) => {
                tracing::debug!(%address, "TLS handshake with {address} took longer than {:?}", self.handshake_timeout);
                None
            }
        }
    }
}

async fn shake_hands(tcp: TcpStream, tls: &ApiTls) -> io::Result<Option<(Transport, Protocol)>> {
    let mut first = [0];
    if tcp.peek(&mut first).await? == 0 {
        // A port check connects and sends nothing, which is no error.
        return Ok(None);
    }
    if first[0] != TLS_HANDSHAKE {
        return Ok(Some((Transport::Plain(tcp), Protocol::PlainHttpOnTlsPort)));
    }
    let stream = TlsAcceptor::from(tls.server()).accept(tcp).await?;
    let protocol = if stream.get_ref().1.alpn_protocol() == Some(b"h2") { Protocol::Http2 } else { Protocol::Http1 };
    Ok(Some((Transport::Tls(Box::new(stream)), protocol)))
}

/// Serves a connection until it ends. After `stop` is cancelled, it ends with the current requests.
async fn serve_until_stopped<C>(connection: C, shut_down: impl FnOnce(Pin<&mut C>), stop: &CancellationToken) -> hyper::Result<()>
where
    C: Future<Output = hyper::Result<()>>,
{
    let mut connection = pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => ended,
        () = stop.cancelled() => {
            shut_down(connection.as_mut());
            connection.await
        }
    }
}

fn http1(head: Duration) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(head).max_buf_size(MAX_HEADER_BYTES).max_header_size(MAX_HEADER_BYTES);
    builder
}

fn http2() -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(MAX_STREAMS)
        .max_header_list_size(MAX_HEADER_BYTES as u32)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE);
    builder
}
