//! A certificate verifier for servers with a replaceable trust policy.

use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::Fingerprint;

/// The certificates that a server presents, and the data to check them.
#[derive(Clone, Copy)]
pub struct PresentedChain<'a> {
    /// The certificate of the server.
    pub end: &'a CertificateDer<'a>,
    /// The other certificates of the chain. The certificate authority is the last one.
    pub others: &'a [CertificateDer<'a>],
    /// The requested name or address.
    pub name: &'a ServerName<'a>,
    /// The OCSP response about revocation. It is empty if the server sends none.
    pub ocsp: &'a [u8],
    /// The current time.
    pub now: UnixTime,
    algorithms: WebPkiSupportedAlgorithms,
}

impl PresentedChain<'_> {
    /// The fingerprint of the certificate authority, which servers send last. Users compare it with the expected one.
    pub fn authority(&self) -> Fingerprint {
        Fingerprint::of(self.others.last().unwrap_or(self.end))
    }

    /// Checks that the certificate is valid now and that one of `roots` signed it, directly or through `between`.
    ///
    /// # Errors
    /// The reason why the certificate is not valid.
    pub fn signed_by(&self, roots: &RootCertStore, between: &[CertificateDer<'_>]) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(self.end)?;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, between, self.now, self.algorithms.all)
    }

    /// Checks that the certificate is valid for the requested name or address.
    ///
    /// # Errors
    /// The names for which the certificate is valid.
    pub fn is_named(&self) -> Result<(), Error> {
        verify_server_name(&ParsedCertificate::try_from(self.end)?, self.name)
    }
}

/// Decides whether a server is trusted. The verifier also checks that the server has the key of its certificate.
pub trait CertificatePolicy: Debug + Send + Sync {
    /// Checks the presented certificates.
    ///
    /// # Errors
    /// The reason why the server is not trusted.
    fn judge(&self, shown: &PresentedChain<'_>) -> Result<(), Error>;
}

/// A rustls verifier with a trust policy.
#[derive(Debug)]
pub struct Verifier<J> {
    policy: J,
    algorithms: WebPkiSupportedAlgorithms,
}

impl<J: CertificatePolicy> Verifier<J> {
    /// Creates a verifier that supports the signature algorithms of `provider`.
    pub fn new(judge: J, provider: &CryptoProvider) -> Self {
        Self { policy: judge, algorithms: provider.signature_verification_algorithms }
    }
}

impl<J: CertificatePolicy> ServerCertVerifier for Verifier<J> {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (end, others, name, ocsp) = (end_entity, intermediates, server_name, ocsp_response);
        self.policy.judge(&PresentedChain { end, others, name, ocsp, now, algorithms: self.algorithms })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The TLS settings of a client that trusts the servers that `policy` accepts.
pub fn client_config<P: CertificatePolicy + 'static>(policy: impl FnOnce(&Arc<CryptoProvider>) -> P) -> ClientConfig {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = Arc::new(Verifier::new(policy(&provider), &provider));
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap_or_else(|_| unreachable!("the provider supports the default TLS versions"))
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth()
}
