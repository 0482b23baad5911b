//! Opens TLS connections to control nodes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use ring_types::causes;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

use super::explain::{explain, explain_rejection};
use super::host::{client_builder, set_client_protocol};
use super::{HostTls, Purpose};
use crate::pki::{ExpectedMember, Fingerprint, PkiError, ServerTrust, ServerVerifier};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const KEEP_ALIVE: Duration = Duration::from_secs(5);
/// The window has room for a snapshot chunk or a batch of log entries.
const STREAM_WINDOW: u32 = 2 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;

/// The reason why a connection failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DialError {
    /// There is no connection.
    #[error("cannot reach {address}: {why}")]
    Unreachable {
        address: String,
        /// The cause.
        why: String,
    },
    /// One side rejected the certificate of the other.
    #[error("TLS authentication with {address} failed: {why}")]
    Untrusted {
        address: String,
        /// The cause.
        why: String,
    },
    /// The address is invalid.
    #[error("'{0}' is not an address; use IP:PORT")]
    Address(String),
    /// The certificate of this host is unusable.
    #[error("the certificate of this host is unusable: {0}")]
    OwnCertificate(String),
}

/// Connects to control nodes with the certificate of this host.
#[derive(Clone, Debug)]
pub struct Dialer {
    tls: Arc<HostTls>,
    purpose: Purpose,
}

impl Dialer {
    /// Creates a dialer that uses the certificate in `tls`.
    pub fn new(tls: Arc<HostTls>) -> Self {
        Self { tls, purpose: Purpose::Other }
    }

    /// A dialer whose connections do not wait behind those of agents.
    #[must_use]
    pub fn with_purpose(&self, purpose: Purpose) -> Self {
        Self { tls: self.tls.clone(), purpose }
    }

    /// Connects to the control node at `address`. The returned channel reconnects automatically.
    ///
    /// # Errors
    /// [`DialError`] when the first connection fails.
    pub async fn dial(&self, address: &str, expect: ExpectedMember) -> Result<Channel, DialError> {
        let Self { tls, purpose } = self.clone();
        connect(address, move || {
            let mut config = tls.client(expect)?;
            config.alpn_protocols.extend(purpose.protocol().map(<[u8]>::to_vec));
            Ok(config)
        })
        .await
    }
}

/// Connects a host without a certificate to a control node. The authority of the cluster must have the fingerprint `pin`.
///
/// # Errors
/// [`DialError`] when the connection fails.
pub async fn dial_pinned(address: &str, pin: Fingerprint) -> Result<Channel, DialError> {
    connect(address, move || {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Arc::new(ServerVerifier::new(ServerTrust::Pinned(pin), &provider));
        Ok(set_client_protocol(client_builder(provider, verifier)?.with_no_client_auth()))
    })
    .await
}

async fn connect<F>(address: &str, config: F) -> Result<Channel, DialError>
where
    F: Fn() -> Result<ClientConfig, PkiError> + Clone + Send + Sync + 'static,
{
    let uri: Uri = format!("http://{address}").parse().map_err(|_| DialError::Address(address.to_owned()))?;
    let endpoint = Endpoint::from(uri)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW);
    let target: Arc<str> = address.into();
    let connector = tower::service_fn(move |_: Uri| {
        let (target, config) = (target.clone(), config.clone());
        async move { open(target, config().map_err(|e| DialError::OwnCertificate(e.to_string()))?).await.map(TokioIo::new) }
    });
    let failed = |e: tonic::transport::Error| dial_error(address, &e);
    endpoint.connect_with_connector(connector).await.map_err(failed)
}

/// Extracts the error of the connector, which the transport has wrapped.
fn dial_error(address: &str, error: &tonic::transport::Error) -> DialError {
    let ours = causes(error).find_map(|one| one.downcast_ref::<DialError>()).cloned();
    ours.unwrap_or_else(|| DialError::Unreachable { address: address.to_owned(), why: error.to_string() })
}

async fn open(address: Arc<str>, config: ClientConfig) -> Result<TrustedStream, DialError> {
    let opening = async {
        let unreachable = |e: io::Error| DialError::Unreachable { address: address.to_string(), why: e.to_string() };
        let tcp = TcpStream::connect(&*address).await.map_err(unreachable)?;
        tcp.set_nodelay(true).map_err(unreachable)?;
        let name = ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into());
        let failed = |e: io::Error| match e.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => DialError::Unreachable {
                address: address.to_string(),
                why: "it closed the connection, as a busy or stopping control node does".to_owned(),
            },
            _ => DialError::Untrusted { address: address.to_string(), why: explain(&e) },
        };
        let inner = TlsConnector::from(Arc::new(config)).connect(name, tcp).await.map_err(failed)?;
        Ok(TrustedStream { inner, address: address.clone() })
    };
    let late = || DialError::Unreachable { address: address.to_string(), why: "no answer in time".to_owned() };
    tokio::time::timeout(CONNECT_TIMEOUT, opening).await.map_err(|_| late())?
}

/// A TLS connection that explains the rejection of this host's certificate. In TLS 1.3 the rejection arrives after the
/// handshake, as an error of the first read.
struct TrustedStream {
    inner: TlsStream<TcpStream>,
    address: Arc<str>,
}

impl AsyncRead for TrustedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.inner).poll_read(cx, buf);
        read.map_err(|e| match explain_rejection(&e) {
            Some(reason) => {
                tracing::warn!(address = %self.address, "{}: {reason}", self.address);
                io::Error::new(io::ErrorKind::PermissionDenied, format!("{}: {reason}", self.address))
            }
            None => e,
        })
    }
}

impl AsyncWrite for TrustedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bufs: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}
