//! The certificate authorities that a host trusts. There are two of them during a rotation.

use ring_state::{RowKey, State};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::{Error, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, UnixTime};

use super::{Fingerprint, PkiError};

/// The trusted authorities. The first one signs new certificates.
#[derive(Clone, Debug)]
pub struct TrustStore {
    authorities: Vec<(Fingerprint, CertificateDer<'static>)>,
}

impl TrustStore {
    /// Parses a list of PEM certificates.
    ///
    /// # Errors
    /// When a certificate is damaged or the list is empty.
    pub fn from_pem(bundle: &str) -> Result<Self, PkiError> {
        let read = CertificateDer::pem_slice_iter(bundle.as_bytes());
        let authorities = read.map(|one| one.map(|certificate| (Fingerprint::of(&certificate), certificate)));
        let authorities: Vec<_> = authorities.collect::<Result<_, _>>().map_err(|e| PkiError::malformed("an authority", e))?;
        if authorities.is_empty() {
            return Err(PkiError::malformed("the authorities", "the list is empty"));
        }
        Ok(Self { authorities })
    }

    /// The fingerprints. The first one belongs to the authority that signs.
    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.authorities.iter().map(|(fingerprint, _)| *fingerprint).collect()
    }

    /// Returns true if the authority is trusted.
    pub fn contains(&self, authority: Fingerprint) -> bool {
        self.authorities.iter().any(|(fingerprint, _)| *fingerprint == authority)
    }

    /// The certificates of the authorities. A host sends them with its own certificate to hosts that know only a fingerprint.
    pub(crate) fn certificates(&self) -> impl Iterator<Item = CertificateDer<'static>> + '_ {
        self.authorities.iter().map(|(_, certificate)| certificate.clone())
    }

    pub(super) fn roots(&self) -> Result<RootCertStore, Error> {
        let mut roots = RootCertStore::empty();
        self.certificates().try_for_each(|certificate| roots.add(certificate))?;
        Ok(roots)
    }

    /// Returns the trusted authority that signed a certificate. None also means that the certificate is not valid now.
    pub fn issuer_of(&self, certificate: &CertificateDer<'_>, provider: &CryptoProvider) -> Option<Fingerprint> {
        let parsed = ParsedCertificate::try_from(certificate).ok()?;
        let algorithms = provider.signature_verification_algorithms.all;
        let signed = |authority: &CertificateDer<'static>| {
            let mut roots = RootCertStore::empty();
            let added = roots.add(authority.clone());
            added.is_ok() && verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], UnixTime::now(), algorithms).is_ok()
        };
        self.authorities.iter().find(|(_, authority)| signed(authority)).map(|(fingerprint, _)| *fingerprint)
    }
}

/// Returns the trusted certificate authorities. The first one signs.
///
/// # Errors
/// When a certificate in the state is damaged.
pub fn trusted_authorities(state: &State) -> Result<TrustStore, PkiError> {
    TrustStore::from_pem(&state.authorities().concat())
}

/// Returns true if a change of this row can change the trusted authorities.
pub fn affects_trust(key: &RowKey) -> bool {
    matches!(key, RowKey::Meta | RowKey::CaRotation)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ring_types::{ClusterId, MemberId};
    use rustls::crypto::aws_lc_rs::default_provider;
    use uuid::Uuid;

    use super::super::{Authority, CertificateRequest, HostKey, Identity, certificate_from_pem};
    use super::*;

    #[test]
    fn the_issuing_authority_of_a_certificate_is_identified() {
        let cluster = ClusterId(Uuid::from_u128(1));
        let [old, new, foreign] = [(); 3].map(|()| Authority::create(cluster).unwrap());
        let store = TrustStore::from_pem(&format!("{}{}", new.certificate_pem(), old.certificate_pem())).unwrap();
        assert_eq!(store.fingerprints(), [new.fingerprint(), old.fingerprint()]);
        assert!(store.contains(old.fingerprint()) && !store.contains(foreign.fingerprint()));
        let csr = HostKey::generate().unwrap().request().unwrap();
        let identity = Identity { cluster, member: Some(MemberId(1)), node: None };
        let by = |authority: &Authority| {
            let request = CertificateRequest { csr_pem: &csr, identity, addresses: vec![], lifetime: Duration::from_mins(1) };
            certificate_from_pem(&authority.sign(&request).unwrap()).unwrap()
        };
        let issuer = |authority| store.issuer_of(&by(authority), &default_provider());
        assert_eq!(issuer(&old), Some(old.fingerprint()));
        assert_eq!(issuer(&new), Some(new.fingerprint()));
        assert_eq!(issuer(&foreign), None);
    }

    #[test]
    fn an_empty_authority_list_is_rejected() {
        assert!(TrustStore::from_pem("").is_err() && TrustStore::from_pem("-----BEGIN CERTIFICATE-----\nx").is_err());
    }
}
