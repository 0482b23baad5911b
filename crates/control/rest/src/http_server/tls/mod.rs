//! TLS for the REST API with a replaceable certificate. Clients authenticate with tokens, not with certificates.

mod cluster_certificate;
mod operator_certificate;

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

pub(super) use cluster_certificate::{ApiCertificateSigner, renew_certificate};
pub(super) use operator_certificate::{CertificateFiles, RELOAD_INTERVAL, reload_certificate};
use ring_ca::pki::PkiError;

/// The application protocols, in order of preference.
const ALPN: [&[u8]; 2] = [b"h2", b"http/1.1"];

/// The certificate and the TLS configuration of the REST API.
pub(crate) struct ApiTls {
    provider: Arc<CryptoProvider>,
    current: Arc<CurrentCertificate>,
    server: Arc<ServerConfig>,
}

#[derive(Debug)]
struct CurrentCertificate(ArcSwap<CertifiedKey>);

impl ResolvesServerCert for CurrentCertificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }
}

impl ApiTls {
    /// Creates the configuration. `chain` starts with the certificate, followed by its issuers.
    ///
    /// # Errors
    /// [`PkiError::Tls`] when the key does not belong to the certificate.
    pub(super) fn new(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<Self, PkiError> {
        let provider = Arc::new(default_provider());
        let served = CertifiedKey::from_der(chain, key, &provider).map_err(PkiError::Tls)?;
        let served = Arc::new(CurrentCertificate(ArcSwap::from_pointee(served)));
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(PkiError::Tls)?
            .with_no_client_auth()
            .with_cert_resolver(served.clone());
        server.alpn_protocols = ALPN.map(<[u8]>::to_vec).to_vec();
        Ok(Self { provider, current: served, server: Arc::new(server) })
    }

    /// Replaces the certificate for new connections.
    ///
    /// # Errors
    /// [`PkiError::Tls`] when the key does not belong to the certificate. The old certificate then stays.
    pub(super) fn replace(&self, chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<(), PkiError> {
        let served = CertifiedKey::from_der(chain, key, &self.provider).map_err(PkiError::Tls)?;
        self.current.0.store(Arc::new(served));
        Ok(())
    }

    /// The TLS configuration for new connections.
    pub(super) fn server(&self) -> Arc<ServerConfig> {
        self.server.clone()
    }
}
