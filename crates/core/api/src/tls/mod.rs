//! TLS for clients: fingerprints, the certificate verifier and its errors.
//!
//! The trust settings of REST clients are in [`client`](crate::client). The server has its own policy for connections between
//! hosts.

mod failure;
mod fingerprint;
mod system;
mod verifier;

pub use failure::{TlsFailure, failure, is_untrusted_chain};
pub use fingerprint::{Fingerprint, FingerprintError};
pub use system::{NoAuthority, System, authorities};
/// The former name of [`CertificatePolicy`]. Use the new one.
pub use verifier::CertificatePolicy as Judge;
pub use verifier::{CertificatePolicy, PresentedChain, Verifier, client_config};
