//! The certificate authority of a cluster. It signs the certificates of all hosts.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};
use ring_types::ClusterId;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, DnsName};

use super::{Fingerprint, Identity, PkiError, SecretKey};

/// The default lifetime of host certificates.
pub const DEFAULT_LIFETIME: Duration = Duration::from_hours(90 * 24);
/// The lifetime of the certificate of the authority.
const AUTHORITY_LIFETIME: Duration = Duration::from_hours(20 * 365 * 24);
/// Certificates are valid from this time before their creation, because the clocks of other hosts can be behind.
const CLOCK_SLACK: Duration = Duration::from_hours(1);

/// A request for the certificate of a host.
#[derive(Clone, Debug)]
pub struct CertificateRequest<'a> {
    /// The signed request of the host. Only its public key is used.
    pub csr_pem: &'a str,
    /// The identity in the certificate.
    pub identity: Identity,
    /// The IP addresses in the certificate.
    pub addresses: Vec<IpAddr>,
    /// The lifetime of the certificate.
    pub lifetime: Duration,
}

/// A request for a certificate of the REST API. The certificate has no cluster identity, so it cannot authenticate a host.
#[derive(Clone, Debug)]
pub struct ServerRequest<'a> {
    /// The signed request of the control node. Only its public key is used.
    pub csr_pem: &'a str,
    /// The common name, for people.
    pub name: &'a str,
    /// The DNS names in the certificate. Invalid names are skipped.
    pub names: Vec<String>,
    /// The IP addresses in the certificate.
    pub addresses: Vec<IpAddr>,
    /// The lifetime of the certificate.
    pub lifetime: Duration,
}

/// The certificate authority of a cluster with its private key.
pub struct Authority {
    cluster: ClusterId,
    certificate_pem: String,
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates the authority of a new cluster.
    ///
    /// # Errors
    /// When the system cannot generate random numbers.
    pub fn create(cluster: ClusterId) -> Result<Self, PkiError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(PkiError::Generate)?;
        let mut params = params(AUTHORITY_LIFETIME);
        params.distinguished_name = subject(&format!("ring cluster {cluster}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(PkiError::Generate)?;
        Self::from_parts(cluster, certificate.pem(), key)
    }

    /// Decrypts the authority from the state of the cluster.
    ///
    /// # Errors
    /// When `secret` cannot decrypt the key, or the key or certificate is damaged.
    pub fn open(cluster: ClusterId, certificate_pem: &str, sealed_key: &[u8], secret: &SecretKey) -> Result<Self, PkiError> {
        let key = secret.open(&seal_context(cluster), sealed_key)?;
        let key = std::str::from_utf8(&key).map_err(|e| PkiError::malformed("the authority's key", e))?;
        let key = KeyPair::from_pem_and_sign_algo(key, &PKCS_ECDSA_P256_SHA256)
            .map_err(|e| PkiError::malformed("the authority's key", e))?;
        Self::from_parts(cluster, certificate_pem.to_owned(), key)
    }

    fn from_parts(cluster: ClusterId, certificate_pem: String, key: KeyPair) -> Result<Self, PkiError> {
        let certificate = certificate_from_pem(&certificate_pem)?;
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(|e| PkiError::malformed("the authority", e))?;
        Ok(Self { cluster, certificate_pem, certificate, issuer })
    }

    /// Returns the encrypted private key for the state.
    ///
    /// # Errors
    /// When the encryption fails.
    pub fn seal_key(&self, secret: &SecretKey) -> Result<Vec<u8>, PkiError> {
        Ok(secret.seal(&seal_context(self.cluster), self.issuer.key().serialize_pem().as_bytes())?)
    }

    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The fingerprint that join tokens contain.
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(&self.certificate)
    }

    /// Signs the certificate of a host and returns it as PEM.
    ///
    /// # Errors
    /// When the request is invalid or not signed by its own key.
    pub fn sign(&self, request: &CertificateRequest<'_>) -> Result<String, PkiError> {
        let mut csr = CertificateSigningRequestParams::from_pem(request.csr_pem)
            .map_err(|e| PkiError::malformed("the certificate request", e))?;
        let mut params = params(request.lifetime);
        params.distinguished_name = subject(&request.identity.to_string());
        params.subject_alt_names = alternative_names(request)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        csr.params = params;
        csr.signed_by(&self.issuer).map(|certificate| certificate.pem()).map_err(PkiError::Generate)
    }

    /// Signs a certificate for the REST API of a control node and returns it as PEM.
    ///
    /// # Errors
    /// When the request is invalid or not signed by its own key.
    pub fn sign_server(&self, request: &ServerRequest<'_>) -> Result<String, PkiError> {
        let mut csr = CertificateSigningRequestParams::from_pem(request.csr_pem)
            .map_err(|e| PkiError::malformed("the certificate request", e))?;
        let mut params = params(request.lifetime);
        params.distinguished_name = subject(request.name);
        let usable = |name: &String| DnsName::try_from(name.as_str()).is_ok();
        let names = request.names.iter().filter(|name| usable(name)).filter_map(|name| name.as_str().try_into().ok());
        params.subject_alt_names = names.map(SanType::DnsName).collect();
        params.subject_alt_names.extend(request.addresses.iter().copied().map(SanType::IpAddress));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        csr.params = params;
        csr.signed_by(&self.issuer).map(|certificate| certificate.pem()).map_err(PkiError::Generate)
    }
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// Parses a certificate.
///
/// # Errors
/// When the text contains no PEM certificate.
pub fn certificate_from_pem(pem: &str) -> Result<CertificateDer<'static>, PkiError> {
    CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|e| PkiError::malformed("a certificate", e))
}

fn seal_context(cluster: ClusterId) -> String {
    format!("ring/authority/{cluster}")
}

fn params(lifetime: Duration) -> CertificateParams {
    let now = SystemTime::now();
    let mut params = CertificateParams::default();
    params.not_before = (now - CLOCK_SLACK.min(lifetime)).into();
    params.not_after = (now + lifetime).into();
    params
}

fn subject(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

fn alternative_names(request: &CertificateRequest<'_>) -> Result<Vec<SanType>, PkiError> {
    let uris = request.identity.names().into_iter().map(|name| name.try_into().map(SanType::URI).map_err(PkiError::Generate));
    let mut names: Vec<_> = uris.collect::<Result<_, _>>()?;
    names.extend(request.addresses.iter().copied().map(SanType::IpAddress));
    Ok(names)
}
