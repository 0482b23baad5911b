//! Verification of TLS certificates between hosts. Servers accept only client certificates of their own cluster. Clients check
//! that the server is the expected control node of their cluster. Host names do not matter.

use std::sync::Arc;

use ring_api::tls::{CertificatePolicy, PresentedChain, Verifier};
use ring_types::{ClusterId, MemberId};
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use rustls_pki_types::CertificateDer;

use super::{Fingerprint, Identity, PkiError, TrustStore};

/// The control node that a client expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpectedMember {
    /// Only this control node.
    Member(MemberId),
    /// Any control node of the cluster.
    AnyMember,
}

/// A problem with the identity in a server certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum CertificateMismatch {
    #[error("the certificate has no identity of a ring cluster")]
    NoIdentity,
    #[error("the certificate belongs to cluster {0}, but this host belongs to another")]
    Cluster(ClusterId),
    #[error("the certificate belongs to {found}, not to a control node")]
    NotMember { found: Identity },
    #[error("expected member {wanted}, but {found} answered")]
    WrongMember { wanted: MemberId, found: Identity },
    #[error("the server has no certificate of the authority in the join token: this is another cluster, or not ring")]
    UnknownAuthority,
}

impl From<CertificateMismatch> for Error {
    fn from(mismatch: CertificateMismatch) -> Self {
        Self::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(mismatch))))
    }
}

/// Accepts clients of this cluster and clients without a certificate. Each service decides what clients without a certificate
/// may call.
///
/// # Errors
/// When the certificate of an authority is unusable.
pub fn client_verifier(trust: &TrustStore, provider: Arc<CryptoProvider>) -> Result<Arc<dyn ClientCertVerifier>, PkiError> {
    let roots = Arc::new(trust.roots().map_err(PkiError::Tls)?);
    let builder = WebPkiClientVerifier::builder_with_provider(roots, provider).allow_unauthenticated();
    builder.build().map_err(|e| PkiError::Verifier(e.to_string()))
}

fn roots(authority: &CertificateDer<'_>) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    roots.add(authority.clone().into_owned())?;
    Ok(roots)
}

/// Verifies the certificates of control nodes.
pub type ServerVerifier = Verifier<ServerTrust>;

/// The control nodes that a client trusts.
#[derive(Debug)]
pub enum ServerTrust {
    /// Control nodes of a cluster with known authorities.
    Cluster {
        cluster: ClusterId,
        /// The authorities of the cluster.
        roots: RootCertStore,
        /// The expected control node.
        expect: ExpectedMember,
    },
    /// Control nodes of the cluster whose authority has this fingerprint. A join token contains only the fingerprint.
    Pinned(Fingerprint),
}

impl ServerTrust {
    /// Trusts the control node in `expect` if an authority in `trust` signed its certificate.
    ///
    /// # Errors
    /// When the certificate of an authority is unusable.
    pub fn for_cluster(cluster: ClusterId, trust: &TrustStore, expect: ExpectedMember) -> Result<Self, PkiError> {
        Ok(Self::Cluster { cluster, roots: trust.roots().map_err(PkiError::Tls)?, expect })
    }
}

/// Returns the identity of a control node, or the reason why the certificate does not match.
fn member_of(certificate: &CertificateDer<'_>, cluster: Option<ClusterId>) -> Result<(MemberId, Identity), CertificateMismatch> {
    let found = Identity::from_certificate(certificate).map_err(|_| CertificateMismatch::NoIdentity)?;
    if cluster.is_some_and(|cluster| cluster != found.cluster) {
        return Err(CertificateMismatch::Cluster(found.cluster));
    }
    found.member.map(|member| (member, found)).ok_or(CertificateMismatch::NotMember { found })
}

impl CertificatePolicy for ServerTrust {
    fn judge(&self, presented: &PresentedChain<'_>) -> Result<(), Error> {
        match self {
            Self::Cluster { cluster, roots, expect } => {
                presented.signed_by(roots, presented.others)?;
                let (member, found) = member_of(presented.end, Some(*cluster))?;
                if let ExpectedMember::Member(expected) = *expect
                    && expected != member
                {
                    return Err(CertificateMismatch::WrongMember { wanted: expected, found }.into());
                }
            }
            Self::Pinned(pin) => {
                let authority =
                    presented.others.iter().find(|c| Fingerprint::of(c) == *pin).ok_or(CertificateMismatch::UnknownAuthority)?;
                presented.signed_by(&roots(authority)?, &[])?;
                member_of(presented.end, None)?;
            }
        }
        Ok(())
    }
}
