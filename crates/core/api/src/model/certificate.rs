//! The certificates of routes.

use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The status of a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CertificateStatus {
    /// The first order is not complete.
    #[default]
    Pending,
    /// The certificate is usable, even if its last renewal has failed.
    Valid,
    /// The host has no usable certificate because of an error.
    Failed,
    /// The certificate has expired.
    Expired,
}

words!(CertificateStatus { Pending = "pending", Valid = "valid", Failed = "failed", Expired = "expired" });

/// The certificate for the host of a route, without its private key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Certificate {
    /// Host of the route.
    pub host: String,
    /// Namespace of the route.
    pub namespace: String,
    /// `acme` or `secret`.
    pub source: String,
    /// Name of the secret that contains the certificate.
    pub secret: Option<String>,
    /// Status.
    pub status: CertificateStatus,
    /// The DNS names in the certificate.
    pub names: Vec<String>,
    /// The certificate authority.
    pub issuer: Option<String>,
    /// Start of the validity.
    pub not_before: Option<Timestamp>,
    /// End of the validity.
    pub not_after: Option<Timestamp>,
    /// Time of the next automatic renewal.
    pub renew_at: Option<Timestamp>,
    /// The last error.
    pub error: Option<String>,
    /// The action that the certificate needs from a user.
    pub next_step: Option<String>,
    /// Time of the next attempt after an error.
    pub retry_at: Option<Timestamp>,
}
