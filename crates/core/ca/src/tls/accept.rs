//! Accepts TLS connections on the cluster port. Clients without TLS get an explanation in plain text.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use ring_state::KeyDigest;
use rustix::process::{Resource, getrlimit};
use rustls::server::Acceptor;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use super::explain::explain;
use super::turns::Turns;
use super::{HostTls, Purpose};
use crate::pki::{Fingerprint, Identity, certified_key};

/// Highest number of connections before the end of their handshake. More connections wait in the queue of the kernel.
const MAX_PENDING: u64 = 4096;
/// Finished handshakes that wait for their server.
const MAX_READY: usize = 64;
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

/// The runtimes that serve the accepted connections.
#[derive(Clone, Debug)]
pub struct Runtimes {
    pub raft: Handle,
    pub others: Handle,
}

/// The accepted connections. The port closes when `others` is dropped.
#[derive(Debug)]
pub struct Incoming {
    /// Only control nodes of this cluster get here.
    pub raft: ReceiverStream<io::Result<PeerStream>>,
    pub others: ReceiverStream<io::Result<PeerStream>>,
}

type Ready = mpsc::Sender<io::Result<PeerStream>>;

struct Port {
    tls: Arc<HostTls>,
    turns: Turns,
    runtimes: Runtimes,
    raft: Ready,
    others: Ready,
}

/// Accepts connections and makes their handshakes in the runtime `handshakes`.
///
/// # Errors
/// When that runtime cannot take over the listener.
pub fn accept(listener: TcpListener, tls: Arc<HostTls>, handshakes: &Handle, runtimes: Runtimes) -> io::Result<Incoming> {
    let _context = handshakes.enter();
    let listener = TcpListener::from_std(listener.into_std()?)?;
    let ((raft, for_raft), (others, for_others)) = (mpsc::channel(MAX_READY), mpsc::channel(MAX_READY));
    let port = Arc::new(Port { tls, turns: Turns::default(), runtimes, raft, others });
    handshakes.spawn(async move {
        tokio::select! {
            () = port.accept_all(listener) => {}
            () = port.others.closed() => {}
        }
    });
    Ok(Incoming { raft: for_raft.into(), others: for_others.into() })
}

impl Port {
    async fn accept_all(self: &Arc<Self>, listener: TcpListener) {
        // Clients without a certificate must leave descriptors for the store.
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let slots = Arc::new(Semaphore::new((files / 4).clamp(1, MAX_PENDING) as usize));
        while let Ok(slot) = slots.clone().acquire_owned().await {
            match listener.accept().await {
                Ok((tcp, address)) => {
                    let port = Arc::clone(self);
                    tokio::spawn(async move {
                        port.accept_peer(tcp, address).await;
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

    async fn accept_peer(&self, tcp: TcpStream, address: SocketAddr) {
        let cause = match tokio::time::timeout(HANDSHAKE_TIMEOUT, self.admit(tcp, address)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => explain(&error),
            Err(_) => format!("no TLS handshake within {HANDSHAKE_TIMEOUT:?}"),
        };
        tracing::warn!(%address, "refused a connection from {address}: {cause}");
    }

    async fn admit(&self, mut tcp: TcpStream, address: SocketAddr) -> io::Result<()> {
        tcp.set_nodelay(true)?;
        let mut first = [0];
        if tcp.peek(&mut first).await? == 0 {
            // A port check connects without sending data, which is not an error.
            return Ok(());
        }
        if first[0] != TLS_HANDSHAKE {
            tracing::warn!(%address, "refused a plaintext connection from {address}: the cluster port speaks TLS only");
            return answer_plaintext(&mut tcp).await;
        }
        let start = LazyConfigAcceptor::new(Acceptor::default(), tcp).await?;
        let purpose = Purpose::of(&start.client_hello());
        // The turn includes the wait for the server, so a busy server slows down the handshakes.
        let handshake = Box::pin(async { self.pass_on(start.into_stream(self.tls.server()).await?, address, purpose).await });
        self.turns.run(purpose, handshake).await.unwrap_or_else(|| {
            tracing::debug!(%address, "closed a connection that has waited too long for its handshake");
            Ok(())
        })
    }

    async fn pass_on(&self, mut stream: TlsStream<TcpStream>, address: SocketAddr, purpose: Purpose) -> io::Result<()> {
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let identity = presented.map(Identity::from_certificate).transpose().map_err(io::Error::other)?;
        let issuer = presented.and_then(|presented| self.tls.issuer_of(presented));
        if presented.is_some() && issuer.is_none() {
            return Err(io::Error::other("the authority of its certificate is no longer trusted"));
        }
        let key = presented.map(certified_key).transpose().map_err(io::Error::other)?;
        let is_raft = purpose == Purpose::Raft && identity.is_some_and(|identity| identity.member.is_some());
        let (runtime, ready) = if is_raft { (&self.runtimes.raft, &self.raft) } else { (&self.runtimes.others, &self.others) };
        move_socket(stream.get_mut().0, runtime)?;
        // The receiver is gone when the server has stopped.
        let _ = ready.send(Ok(PeerStream { stream, peer: Peer { address, identity, issuer, key }, tls: self.tls.clone() })).await;
        Ok(())
    }
}

/// The runtime that has registered a socket delivers its events, so it would stay in the path of each message.
fn move_socket(tcp: &mut TcpStream, runtime: &Handle) -> io::Result<()> {
    let _context = runtime.enter();
    *tcp = TcpStream::from_std(tcp.as_fd().try_clone_to_owned()?.into())?;
    Ok(())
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
