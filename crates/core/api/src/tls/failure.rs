//! TLS errors with their causes and solutions.

use std::io;
use std::sync::Arc;

use ring_types::causes;
use rustls::{CertificateError, Error, OtherError};

/// Why a TLS connection failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsFailure {
    /// The certificate authority is not trusted, and no fingerprint is pinned.
    #[error("the certificate authority is not trusted (fingerprint {0})")]
    Unknown(String),
    /// The certificate authority does not match the pinned fingerprint.
    #[error("the certificate authority has the fingerprint {0}, not the pinned one")]
    Other(String),
    /// The certificate has expired.
    #[error("the certificate has expired: check the clocks of both hosts and the log of the server")]
    Expired,
    /// The certificate is not valid yet.
    #[error("the certificate is not valid yet: check the clocks of both hosts")]
    NotYet,
    /// The certificate belongs to other names.
    #[error("the certificate is not valid for this name or address, but for {0}")]
    Name(String),
    /// The server does not use TLS.
    #[error("the server does not use TLS")]
    Plain,
    /// Any other failure.
    #[error("{0}")]
    Failed(String),
}

/// Carries a [`TlsFailure`] through the errors of the TLS library.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
struct CertificateRejected(TlsFailure);

impl From<TlsFailure> for Error {
    fn from(failure: TlsFailure) -> Self {
        Self::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(CertificateRejected(failure)))))
    }
}

/// True if no trusted authority signed the certificate. The library reports some of these cases, such as an unknown self-signed
/// authority, with general errors.
pub fn is_untrusted_chain(error: &Error) -> bool {
    use CertificateError::{BadSignature, Other, UnknownIssuer};
    matches!(error, Error::InvalidCertificate(UnknownIssuer | BadSignature | Other(_)))
}

/// The TLS failure in an error and its sources. `None` if TLS is not the cause.
pub fn failure(error: &(dyn std::error::Error + 'static)) -> Option<TlsFailure> {
    causes(error).find_map(find_tls_error).map(to_failure)
}

/// `source()` of an I/O error does not return the error that it wraps.
fn find_tls_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    match error.downcast_ref::<io::Error>() {
        Some(wrapping) => find_tls_error(wrapping.get_ref()?),
        None => error.downcast_ref(),
    }
}

fn to_failure(error: &Error) -> TlsFailure {
    match error {
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => TlsFailure::Expired,
        Error::InvalidCertificate(CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. }) => {
            TlsFailure::NotYet
        }
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) => {
            TlsFailure::Name(presented.iter().map(|name| strip_name_type(name)).collect::<Vec<_>>().join(", "))
        }
        Error::InvalidCertificate(CertificateError::NotValidForName) => TlsFailure::Name("another".to_owned()),
        Error::InvalidCertificate(CertificateError::Other(other)) => match other.0.downcast_ref::<CertificateRejected>() {
            Some(rejection) => rejection.0.clone(),
            None => TlsFailure::Failed(other.to_string()),
        },
        Error::InvalidMessage(_) => TlsFailure::Plain,
        other => TlsFailure::Failed(other.to_string()),
    }
}

/// Removes the type from a name of the TLS library: `IpAddress(10.0.0.1)` becomes `10.0.0.1`.
fn strip_name_type(name: &str) -> &str {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"')
}
