//! Errors of certificates and keys.

use std::path::PathBuf;

/// A failure of the authority, a certificate or a key file.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A key or certificate could not be created.
    #[error("cannot create a certificate")]
    Generate(#[source] rcgen::Error),
    /// A certificate, key or request could not be read.
    #[error("cannot read {what}: {why}")]
    Malformed {
        /// The object.
        what: &'static str,
        /// The problem.
        why: String,
    },
    /// The certificate contains no cluster identity.
    #[error("the certificate has no identity of a cluster member or node")]
    NoIdentity,
    /// The TLS library rejected the certificates or keys.
    #[error("cannot build the TLS configuration")]
    Tls(#[source] rustls::Error),
    /// The certificate verifier could not be built.
    #[error("cannot build the certificate verifier: {0}")]
    Verifier(String),
    /// A file could not be read or written.
    #[error("cannot {action} {}", path.display())]
    File {
        /// The failed action.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// Encryption or decryption failed.
    #[error(transparent)]
    Seal(#[from] super::SealError),
}

impl PkiError {
    /// Creates the error for an unreadable object. `what` names the object.
    pub fn malformed(what: &'static str, reason: impl std::fmt::Display) -> Self {
        Self::Malformed { what, why: reason.to_string() }
    }
}
