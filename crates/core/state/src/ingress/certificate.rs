//! The ACME account and the certificates that the leader orders with it.

use std::fmt;

use ring_types::{KeyId, Name, Revision, Timestamp};

use super::DnsChallenge;

/// The ACME account of the cluster.
#[derive(Clone, PartialEq, Eq)]
pub struct AcmeAccount {
    /// The thumbprint of the public key.
    pub thumbprint: String,
    /// The data key that encrypted the private key.
    pub key: KeyId,
    /// Nonce and ciphertext of the private key.
    pub sealed: Vec<u8>,
}

impl fmt::Debug for AcmeAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AcmeAccount").field("thumbprint", &self.thumbprint).field("key", &self.key).finish_non_exhaustive()
    }
}

/// The ACME certificate of one host, with the progress of its order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The host of a route.
    pub host: String,
    /// The latest certificate.
    pub issued: Option<IssuedCertificate>,
    /// The order in progress.
    pub order: Option<CertificateOrder>,
    /// The reason why the last attempt failed.
    pub failure: Option<CertificateFailure>,
    /// Time of the next renewal or retry.
    pub due: Timestamp,
    /// The data key that encrypted `sealed`. It has no meaning if `sealed` is empty.
    pub key: KeyId,
    /// Nonce and ciphertext of the private keys of the certificate and the order. Empty without keys.
    pub sealed: Vec<u8>,
    /// The TXT record of the latest order.
    pub challenge: Option<DnsChallenge>,
    /// The namespace that has used a DNS zone for this host.
    pub owner: Option<Name>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Certificate {
    /// Whether routes of a namespace may use the certificate. The row outlives its route, and the next route for the host can
    /// come from a namespace without access to the zone.
    pub fn serves(&self, namespace: &Name) -> bool {
        self.owner.as_ref().is_none_or(|owner| owner == namespace)
    }

    /// The challenge whose record can exist, and has no run that deletes it.
    pub fn open_challenge(&self) -> Option<&DnsChallenge> {
        self.challenge.as_ref().filter(|challenge| challenge.cleanup.is_none())
    }
}

/// A certificate from the ACME service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The chain as PEM, starting with the certificate of the host.
    pub chain: String,
    /// The name of the issuer.
    pub issuer: String,
    /// The URL of the ACME directory.
    pub directory: String,
    /// Start of the validity.
    pub not_before: Timestamp,
    /// End of the validity.
    pub not_after: Timestamp,
}

/// An order at the ACME service. A new leader continues it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateOrder {
    /// The URL of the order.
    pub url: String,
    /// The URL of the ACME directory.
    pub directory: String,
    /// Creation time.
    pub created_at: Timestamp,
}

/// A failed attempt to get a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFailure {
    /// The cause.
    pub message: String,
    /// The next step for users.
    pub next_step: String,
    /// Time of the failure.
    pub at: Timestamp,
    /// Consecutive orders that failed.
    pub failed_orders: u32,
}
