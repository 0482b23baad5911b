//! Certificates, join tokens and keys of a cluster, and their files on each host.
//!
//! A certificate contains the cluster and the identity of its host: a member, a node, or both. Services authorise calls by
//! this identity.

mod authority;
mod certificate_issuer;
mod error;
mod files;
mod host_fingerprint;
mod host_key;
mod host_name;
mod identity;
mod join_token;
#[cfg(test)]
mod malformed_input_tests;
mod seal;
mod trust;
mod verify;

pub use authority::{Authority, CertificateRequest, DEFAULT_LIFETIME, ServerRequest, certificate_from_pem};
pub use certificate_issuer::{CertificateIssuer, IssueError};
pub use error::PkiError;
pub use files::{HostFiles, HostRecord, MemberRecord, PendingJoin};
pub use host_fingerprint::LastStart;
pub use host_key::{HostKey, certified_key, requested_key};
pub use host_name::host_name;
pub use identity::{Identity, Validity};
pub use join_token::{JoinTokenError, JoinTokenText};
pub use ring_api::tls::Fingerprint;
pub use seal::{SealError, SecretKey};
pub use trust::{TrustStore, affects_trust, trusted_authorities};
pub use verify::{ExpectedMember, ServerTrust, ServerVerifier, client_verifier};
