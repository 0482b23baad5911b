//! The trust settings of a client. The client never trusts a certificate on first use. It rejects an unknown certificate with its
//! fingerprint, so that the user can compare it with the expected one.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::{ClientConfig, Error, RootCertStore};
use rustls_pki_types::CertificateDer;

use super::ClientError;
use crate::tls::{
    self, CertificatePolicy, Fingerprint, FingerprintError, PresentedChain, System, TlsFailure, Verifier, is_untrusted_chain,
};

/// The servers that a client trusts.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// Servers with a certificate from an authority that the operating system trusts.
    #[default]
    System,
    /// Servers whose certificate, or its certificate authority, has one of these fingerprints.
    Pinned(Vec<Fingerprint>),
    /// Servers with a certificate from one of these authorities.
    Authorities(Vec<CertificateDer<'static>>),
}

/// Invalid trust settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// A fingerprint is invalid.
    #[error(transparent)]
    Fingerprint(#[from] FingerprintError),
    /// A file contains no certificate.
    #[error("the file contains no certificate in PEM format")]
    NoCertificate,
}

impl Trust {
    /// Parses fingerprints, separated by commas. During a rotation of the certificate authority, the list contains the old and
    /// the new one.
    ///
    /// # Errors
    /// [`TrustError::Fingerprint`] with the first invalid part.
    pub fn pinned(list: &str) -> Result<Self, TrustError> {
        let each = list.split(',').map(str::trim).filter(|part| !part.is_empty());
        let pins = each.map(str::parse).collect::<Result<Vec<_>, _>>()?;
        if pins.is_empty() { Err(FingerprintError(list.to_owned()).into()) } else { Ok(Self::Pinned(pins)) }
    }

    /// Reads certificate authorities in PEM format.
    ///
    /// # Errors
    /// [`TrustError::NoCertificate`].
    pub fn authorities(pem: &[u8]) -> Result<Self, TrustError> {
        tls::authorities(pem).map(Self::Authorities).map_err(|_| TrustError::NoCertificate)
    }
}

/// Trust settings with a loaded verifier.
#[derive(Clone, Debug)]
pub(super) struct TlsSettings {
    verifier: Arc<Verifier<TrustPolicy>>,
    provider: Arc<CryptoProvider>,
}

impl TlsSettings {
    /// `needed` is false if no connection uses TLS. The certificates of the system are then not loaded, which saves time.
    pub(super) fn new(trust: Trust, needed: bool) -> Result<Self, ClientError> {
        let setup = |what: &str| ClientError::Setup(what.to_owned());
        let provider = CryptoProvider::get_default().cloned().ok_or_else(|| setup("no TLS provider is installed"))?;
        let system = matches!(trust, Trust::System) && needed;
        let system = system.then(|| System::new(&[], &provider));
        Ok(Self { verifier: Arc::new(Verifier::new(TrustPolicy { trust, system }, &provider)), provider })
    }

    /// The TLS settings for connections that use one of the protocols in `alpn`.
    pub(super) fn config(&self, alpn: &[&[u8]]) -> Result<ClientConfig, ClientError> {
        let mut config = ClientConfig::builder_with_provider(self.provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| ClientError::Setup(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(self.verifier.clone())
            .with_no_client_auth();
        config.alpn_protocols = alpn.iter().map(|protocol| protocol.to_vec()).collect();
        Ok(config)
    }
}

#[derive(Debug)]
struct TrustPolicy {
    trust: Trust,
    /// `None` if the certificates of the system are not used.
    system: Option<System>,
}

impl CertificatePolicy for TrustPolicy {
    fn judge(&self, chain: &PresentedChain<'_>) -> Result<(), Error> {
        match &self.trust {
            Trust::System => match &self.system {
                Some(system) => system.judge(chain),
                None => Err(TlsFailure::Unknown(chain.authority().to_string()).into()),
            },
            Trust::Pinned(pins) => check_pins(pins, chain),
            Trust::Authorities(authorities) => check_authorities(authorities, chain),
        }
    }
}

fn check_pins(pins: &[Fingerprint], chain: &PresentedChain<'_>) -> Result<(), Error> {
    // A pinned server certificate is valid regardless of its names and dates.
    if pins.contains(&Fingerprint::of(chain.end)) {
        return Ok(());
    }
    let pinned = chain.others.iter().find(|certificate| pins.contains(&Fingerprint::of(certificate)));
    let authority = pinned.ok_or_else(|| TlsFailure::Other(chain.authority().to_string()))?;
    check_authorities(std::slice::from_ref(authority), chain)
}

fn check_authorities(authorities: &[CertificateDer<'_>], chain: &PresentedChain<'_>) -> Result<(), Error> {
    if authorities.contains(chain.end) {
        return Ok(());
    }
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone().into_owned())?;
    }
    match chain.signed_by(&roots, chain.others) {
        Err(error) if is_untrusted_chain(&error) => Err(TlsFailure::Other(chain.authority().to_string()).into()),
        result => result.and_then(|()| chain.is_named()),
    }
}
