//! Certificate authorities of the operating system, and additional ones.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;
use rustls::{Error, RootCertStore};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use super::{CertificatePolicy, PresentedChain, TlsFailure, is_untrusted_chain};

/// Trusts the certificate authorities of the operating system.
#[derive(Debug)]
pub struct System {
    /// `None` if the system trusts no certificate authority.
    verifier: Option<rustls_platform_verifier::Verifier>,
    further: Vec<CertificateDer<'static>>,
}

impl System {
    /// Loads the certificate authorities of the system and adds those in `further`. This takes some milliseconds.
    pub fn new(further: &[CertificateDer<'static>], provider: &Arc<CryptoProvider>) -> Self {
        let verifier = rustls_platform_verifier::Verifier::new_with_extra_roots(further.iter().cloned(), provider.clone()).ok();
        Self { verifier, further: further.to_vec() }
    }

    /// True if there is at least one trusted certificate authority.
    pub fn believes_somebody(&self) -> bool {
        self.verifier.is_some()
    }
}

impl CertificatePolicy for System {
    fn judge(&self, shown: &PresentedChain<'_>) -> Result<(), Error> {
        let unknown = || TlsFailure::Unknown(shown.authority().to_string()).into();
        let Some(verifier) = &self.verifier else { return Err(unknown()) };
        match verifier.verify_server_cert(shown.end, shown.others, shown.name, shown.ocsp, shown.now) {
            Ok(_) => Ok(()),
            // `openssl req -x509` marks the certificate of a server as an authority. The verifier rejects this after it has checked the dates.
            Err(error) if is_untrusted_chain(&error) && self.further.iter().any(|listed| listed == shown.end) => shown.is_named(),
            Err(error) if is_untrusted_chain(&error) => Err(unknown()),
            Err(error) => Err(error),
        }
    }
}

/// The text contains no usable certificate authority.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file contains no valid certificate authority in PEM format")]
pub struct NoAuthority;

/// Reads certificate authorities in PEM format.
///
/// # Errors
/// [`NoAuthority`] if there is none, or one of them is invalid.
pub fn authorities(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, NoAuthority> {
    let pem = pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(pem);
    let found: Vec<_> = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>().map_err(|_| NoAuthority)?;
    let mut roots = RootCertStore::empty();
    let usable = found.iter().all(|certificate: &CertificateDer<'static>| roots.add(certificate.clone()).is_ok());
    if usable && !found.is_empty() { Ok(found) } else { Err(NoAuthority) }
}
