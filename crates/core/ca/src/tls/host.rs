//! The certificate of this host, its trusted authorities, and the TLS configurations built from them.

use std::sync::Arc;

use arc_swap::ArcSwap;
use ring_types::ClusterId;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::watch;

use crate::pki::{
    ExpectedMember, Fingerprint, HostFiles, HostKey, Identity, PkiError, ServerTrust, ServerVerifier, TrustStore, Validity,
    client_verifier,
};

const ALPN: &[u8] = b"h2";

/// The replaceable TLS identity of this host. All its connections share it.
#[derive(Debug)]
pub struct HostTls {
    cluster: ClusterId,
    key: HostKey,
    provider: Arc<CryptoProvider>,
    current: ArcSwap<TlsMaterial>,
    /// The number of replacements.
    replaced: watch::Sender<u64>,
}

#[derive(Debug)]
struct TlsMaterial {
    certificate: CertificateDer<'static>,
    trust: TrustStore,
    /// The authority that signed the certificate.
    issuer: Option<Fingerprint>,
    server: Arc<ServerConfig>,
}

impl HostTls {
    /// Reads the files of a joined host.
    ///
    /// # Errors
    /// When a file is missing or damaged.
    pub fn load(files: &HostFiles) -> Result<Self, PkiError> {
        let (own, authority) = files.certificates()?;
        Self::new(files.key()?, &own, &authority)
    }

    /// Creates the identity from a key, its certificate and the certificates of trusted authorities, as PEM.
    ///
    /// # Errors
    /// When the certificate does not belong to the key, or a certificate is damaged.
    pub fn new(key: HostKey, own: &str, authority: &str) -> Result<Self, PkiError> {
        let provider = Arc::new(default_provider());
        let material = TlsMaterial::new(&key, own, authority, &provider)?;
        let cluster = Identity::from_certificate(&material.certificate)?.cluster;
        Ok(Self { cluster, key, provider, current: ArcSwap::from_pointee(material), replaced: watch::Sender::default() })
    }

    /// Replaces the certificate and the trusted authorities. New connections use them.
    ///
    /// # Errors
    /// When the certificate does not belong to the key.
    pub fn replace(&self, own: &str, authority: &str) -> Result<(), PkiError> {
        self.current.store(Arc::new(TlsMaterial::new(&self.key, own, authority, &self.provider)?));
        self.replaced.send_modify(|times| *times += 1);
        Ok(())
    }

    /// Notifies the receiver about each replacement.
    pub fn replacements(&self) -> watch::Receiver<u64> {
        self.replaced.subscribe()
    }

    /// Returns the certificate chain and the private key.
    pub fn certificate_and_key(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let material = self.current.load();
        (material.chain(), self.key.der())
    }

    /// Returns the fingerprint of the authority that signed the certificate. If the certificate is invalid now, it returns the
    /// current signing authority.
    ///
    /// # Errors
    /// When the host trusts no authority.
    pub fn authority(&self) -> Result<Fingerprint, PkiError> {
        let material = self.current.load();
        let signs = material.issuer.or_else(|| material.trust.fingerprints().first().copied());
        signs.ok_or_else(|| PkiError::malformed("the authorities", "the list is empty"))
    }

    /// Returns the identity of this host.
    ///
    /// # Errors
    /// When the certificate contains no identity.
    pub fn identity(&self) -> Result<Identity, PkiError> {
        Identity::from_certificate(&self.current.load().certificate)
    }

    /// Returns the validity period of the certificate.
    ///
    /// # Errors
    /// When the certificate cannot be read.
    pub fn validity(&self) -> Result<Validity, PkiError> {
        Identity::validity(&self.current.load().certificate)
    }

    /// Creates a certificate request for the same key.
    ///
    /// # Errors
    /// When the signature fails.
    pub fn request(&self) -> Result<String, PkiError> {
        self.key.request()
    }

    /// Returns the fingerprints of the trusted authorities.
    pub fn authorities(&self) -> Vec<Fingerprint> {
        self.current.load().trust.fingerprints()
    }

    /// Returns true if exactly these authorities are trusted and the first one signed the certificate.
    pub fn is_current(&self, expected: &[Fingerprint]) -> bool {
        let material = self.current.load();
        let trusted = material.trust.fingerprints();
        trusted.len() == expected.len()
            && expected.iter().all(|one| material.trust.contains(*one))
            && material.issuer == expected.first().copied()
    }

    /// Returns true if the authority is trusted now.
    pub(crate) fn trusts(&self, authority: Fingerprint) -> bool {
        self.current.load().trust.contains(authority)
    }

    /// Returns the trusted authority that signed a certificate.
    pub(crate) fn issuer_of(&self, certificate: &CertificateDer<'_>) -> Option<Fingerprint> {
        self.current.load().trust.issuer_of(certificate, &self.provider)
    }

    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.current.load().server.clone()
    }

    pub(crate) fn client(&self, expect: ExpectedMember) -> Result<ClientConfig, PkiError> {
        let material = self.current.load();
        let verifier = ServerVerifier::new(ServerTrust::for_cluster(self.cluster, &material.trust, expect)?, &self.provider);
        let builder = client_builder(self.provider.clone(), Arc::new(verifier))?;
        let chain = material.chain();
        let config = builder.with_client_auth_cert(chain, self.key.der()).map_err(PkiError::Tls)?;
        Ok(set_client_protocol(config))
    }
}

impl TlsMaterial {
    fn new(key: &HostKey, own: &str, authority: &str, provider: &Arc<CryptoProvider>) -> Result<Self, PkiError> {
        let certificate = crate::pki::certificate_from_pem(own)?;
        let trust = TrustStore::from_pem(authority)?;
        let verifier = client_verifier(&trust, provider.clone())?;
        let chain = chain(&certificate, &trust);
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(PkiError::Tls)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain, key.der())
            .map_err(PkiError::Tls)?;
        server.alpn_protocols = vec![ALPN.to_vec()];
        // Session tickets would let a client skip the check of its certificate.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let issuer = trust.issuer_of(&certificate, provider);
        Ok(Self { certificate, trust, issuer, server: Arc::new(server) })
    }

    fn chain(&self) -> Vec<CertificateDer<'static>> {
        chain(&self.certificate, &self.trust)
    }
}

fn chain(certificate: &CertificateDer<'static>, trust: &TrustStore) -> Vec<CertificateDer<'static>> {
    std::iter::once(certificate.clone()).chain(trust.certificates()).collect()
}

type ClientBuilder = rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert>;

pub(super) fn client_builder(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<ClientBuilder, PkiError> {
    Ok(ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(PkiError::Tls)?
        .dangerous()
        .with_custom_certificate_verifier(verifier))
}

pub(super) fn set_client_protocol(mut config: ClientConfig) -> ClientConfig {
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.enable_sni = false;
    config.resumption = rustls::client::Resumption::disabled();
    config
}
