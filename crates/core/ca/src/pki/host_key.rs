//! The private key of a host. The host generates it and never sends it.

use rcgen::{CertificateParams, CertificateSigningRequestParams, KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData};
use ring_state::KeyDigest;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest, Sha256};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::PkiError;

/// An ECDSA P-256 key.
pub struct HostKey(KeyPair);

impl HostKey {
    /// Generates a new key.
    ///
    /// # Errors
    /// When the system cannot generate random numbers.
    pub fn generate() -> Result<Self, PkiError> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Self).map_err(PkiError::Generate)
    }

    /// Parses a key from PEM.
    ///
    /// # Errors
    /// When the text is not an ECDSA P-256 key.
    pub fn from_pem(pem: &str) -> Result<Self, PkiError> {
        KeyPair::from_pem_and_sign_algo(pem, &PKCS_ECDSA_P256_SHA256)
            .map(Self)
            .map_err(|e| PkiError::malformed("the host's key", e))
    }

    /// Returns the key as PEM for its file.
    pub fn to_pem(&self) -> String {
        self.0.serialize_pem()
    }

    /// Creates a signed certificate request. It contains no names, because the authority sets them.
    ///
    /// # Errors
    /// When the signature fails.
    pub fn request(&self) -> Result<String, PkiError> {
        let params = CertificateParams::new(Vec::new()).map_err(PkiError::Generate)?;
        params.serialize_request(&self.0).and_then(|request| request.pem()).map_err(PkiError::Generate)
    }

    /// Returns the digest by which the cluster recognises this key.
    pub fn digest(&self) -> KeyDigest {
        Sha256::digest(self.0.der_bytes()).into()
    }

    /// Returns the key for a TLS configuration.
    pub fn der(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.0.serialize_der()))
    }
}

/// Returns the digest of the key in a certificate.
///
/// # Errors
/// When the certificate is invalid.
pub fn certified_key(certificate: &CertificateDer<'_>) -> Result<KeyDigest, PkiError> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|e| PkiError::malformed("a certificate", e))?;
    Ok(Sha256::digest(&parsed.public_key().subject_public_key.data).into())
}

/// Returns the digest of the key in a certificate request.
///
/// # Errors
/// When the request or its signature is invalid.
pub fn requested_key(csr_pem: &str) -> Result<KeyDigest, PkiError> {
    let request =
        CertificateSigningRequestParams::from_pem(csr_pem).map_err(|e| PkiError::malformed("the certificate request", e))?;
    Ok(Sha256::digest(request.public_key.der_bytes()).into())
}

impl std::fmt::Debug for HostKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HostKey(..)")
    }
}
