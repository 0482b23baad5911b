//! Accepts TLS connections on the cluster port. Clients without TLS get an explanation in plain text.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ring_state::KeyDigest;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use super::HostTls;
use super::explain::explain;
use crate::pki::{Fingerprint, Identity, certified_key};

/// Highest number of simultaneous handshakes. More connections wait in the queue of the kernel.
const MAX_HANDSHAKES: usize = 256;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay after an error of `accept`, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS handshake record.
const TLS_HANDSHAKE: u8 = 0x16;

/// The host at the other end of a connection.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// The address of the host.
    pub address: SocketAddr,
    /// The identity in its certificate, or None without a certificate.
    pub identity: Option<Identity>,
    /// The authority that signed its certificate.
    pub issuer: Option<Fingerprint>,
    /// The key in its certificate.
    pub key: Option<KeyDigest>,
}

/// An accepted TLS connection.
#[derive(Debug)]
pub struct PeerStream {
    stream: TlsStream<TcpStream>,
    peer: Peer,
    tls: Arc<HostTls>,
}

impl PeerStream {
    /// Fails when the authority of the peer's certificate is no longer trusted. The peer then connects again with a new
    /// certificate.
    fn check(&self) -> io::Result<()> {
        match self.peer.issuer {
            Some(issuer) if !self.tls.trusts(issuer) => {
                Err(io::Error::new(io::ErrorKind::PermissionDenied, "the authority of its certificate is no longer trusted"))
            }
            _ => Ok(()),
        }
    }
}

impl Connected for PeerStream {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer
    }
}

/// Accepts connections until the returned stream is dropped.
pub fn accept(listener: TcpListener, tls: Arc<HostTls>) -> ReceiverStream<io::Result<PeerStream>> {
    let (ready, accepted) = mpsc::channel(MAX_HANDSHAKES);
    tokio::spawn(async move {
        let open = ready.clone();
        tokio::select! {
            () = accept_all(listener, tls, ready) => {}
            () = open.closed() => {}
        }
    });
    ReceiverStream::new(accepted)
}

async fn accept_all(listener: TcpListener, tls: Arc<HostTls>, ready: mpsc::Sender<io::Result<PeerStream>>) {
    let slots = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        match listener.accept().await {
            Ok((tcp, address)) => {
                let (tls, ready) = (tls.clone(), ready.clone());
                tokio::spawn(async move {
                    if let Some(stream) = accept_peer(tcp, address, &tls).await {
                        // The receiver is gone when the server has stopped.
                        let _ = ready.send(Ok(stream)).await;
                    }
                    drop(slot);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "the cluster port cannot accept connections");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn accept_peer(tcp: TcpStream, address: SocketAddr, tls: &Arc<HostTls>) -> Option<PeerStream> {
    match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake(tcp, address, tls)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            tracing::warn!(%address, "refused a connection from {address}: {}", explain(&error));
            None
        }
        Err(_) => {
            tracing::warn!(%address, "refused a connection from {address}: no TLS handshake within {HANDSHAKE_TIMEOUT:?}");
            None
        }
    }
}

async fn handshake(mut tcp: TcpStream, address: SocketAddr, tls: &Arc<HostTls>) -> io::Result<Option<PeerStream>> {
    tcp.set_nodelay(true)?;
    let mut first = [0];
    if tcp.peek(&mut first).await? == 0 {
        // A port check connects without sending data, which is not an error.
        return Ok(None);
    }
    if first[0] != TLS_HANDSHAKE {
        tracing::warn!(%address, "refused a plaintext connection from {address}: the cluster port speaks TLS only");
        answer_plaintext(&mut tcp).await?;
        return Ok(None);
    }
    let stream = TlsAcceptor::from(tls.server()).accept(tcp).await?;
    let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let identity = presented.map(Identity::from_certificate).transpose().map_err(io::Error::other)?;
    let issuer = presented.and_then(|presented| tls.issuer_of(presented));
    if presented.is_some() && issuer.is_none() {
        return Err(io::Error::other("the authority of its certificate is no longer trusted"));
    }
    let key = presented.map(certified_key).transpose().map_err(io::Error::other)?;
    Ok(Some(PeerStream { stream, peer: Peer { address, identity, issuer, key }, tls: tls.clone() }))
}

async fn answer_plaintext(tcp: &mut TcpStream) -> io::Result<()> {
    let text = "this is the cluster port of ring, which speaks TLS with cluster certificates only; the API has another port\n";
    let head = format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        text.len()
    );
    tcp.write_all(head.as_bytes()).await?;
    tcp.write_all(text.as_bytes()).await?;
    tcp.shutdown().await
}

impl AsyncRead for PeerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.check()?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
