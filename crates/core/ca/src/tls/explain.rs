//! Explains TLS errors and names the next step.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// Explains an error of a connection.
pub fn explain(error: &io::Error) -> String {
    match inner(error) {
        // An authority with the same name but another key causes a wrong signature.
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {
            "its certificate was signed by another authority than this cluster's".to_owned()
        }
        Some(Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. })) => {
            "its certificate has expired: check the clocks of both hosts, or join the host again".to_owned()
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. })) => {
            "its certificate is not valid yet: check the clocks of both hosts".to_owned()
        }
        Some(Error::InvalidCertificate(CertificateError::Other(reason))) => reason.0.to_string(),
        Some(Error::AlertReceived(alert)) => alert_text(*alert).to_owned(),
        Some(Error::InvalidMessage(_)) => "it does not speak TLS".to_owned(),
        Some(other) => other.to_string(),
        None => error.to_string(),
    }
}

/// Explains why the other side rejected this host. Other errors return None.
pub(super) fn explain_rejection(error: &io::Error) -> Option<&'static str> {
    match inner(error) {
        Some(Error::AlertReceived(alert)) => Some(alert_text(*alert)),
        _ => None,
    }
}

fn inner(error: &io::Error) -> Option<&Error> {
    error.get_ref().and_then(|e| e.downcast_ref())
}

fn alert_text(alert: AlertDescription) -> &'static str {
    match alert {
        AlertDescription::UnknownCA => "it refused this host's certificate: another authority signed it",
        AlertDescription::CertificateExpired => "it refused this host's certificate: it has expired",
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown | AlertDescription::DecryptError => {
            "it refused this host's certificate"
        }
        AlertDescription::CertificateRequired => "it requires a certificate of this cluster",
        _ => "it cancelled the TLS handshake",
    }
}
