//! Reads and checks a certificate chain with its private key. Errors never quote the text, because it contains a key.

use ring_types::Timestamp;
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::GeneralName;

/// The public facts of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The DNS names, in lower case.
    pub names: Vec<String>,
    /// The distinguished name of the issuer.
    pub issuer: String,
    /// The start of the validity.
    pub not_before: Timestamp,
    /// The end of the validity.
    pub not_after: Timestamp,
}

fn chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    found.map_err(|_| "the text is not valid PEM".to_owned())
}

/// Describes the first certificate in `pem`.
pub fn describe(pem: &str) -> Result<CertificateInfo, String> {
    let chain = chain(pem)?;
    let first = chain.first().ok_or("the text contains no certificate")?;
    let (_, parsed) = x509_parser::parse_x509_certificate(first).map_err(|_| "the first certificate is damaged")?;
    let mut names = Vec::new();
    if let Ok(Some(extension)) = parsed.subject_alternative_name() {
        for name in &extension.value.general_names {
            if let GeneralName::DNSName(name) = name {
                names.push(name.to_ascii_lowercase());
            }
        }
    }
    Ok(CertificateInfo {
        names,
        issuer: parsed.issuer().to_string(),
        not_before: Timestamp(parsed.validity().not_before.timestamp().saturating_mul(1000)),
        not_after: Timestamp(parsed.validity().not_after.timestamp().saturating_mul(1000)),
    })
}

/// Checks that `pem` has a chain and the matching private key, and that its first certificate covers `host`.
pub fn check_pem(pem: &str, host: &str) -> Result<CertificateInfo, String> {
    let info = describe(pem)?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| "the text contains no unencrypted private key")?;
    CertifiedKey::from_der(chain(pem)?, key, &rustls::crypto::aws_lc_rs::default_provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => "the private key does not belong to the first certificate".to_owned(),
        other => format!("the certificate or its key is not supported ({other})"),
    })?;
    if info.names.is_empty() {
        return Err("the certificate has no DNS name in its subject alternative names".to_owned());
    }
    if !info.names.iter().any(|name| covers(name, host)) {
        return Err(format!("the certificate does not cover {host}, only {}", info.names.join(", ")));
    }
    Ok(info)
}

/// A wildcard stands for exactly one label.
fn covers(name: &str, host: &str) -> bool {
    name == host || host.split_once('.').is_some_and(|(_, parent)| name.strip_prefix("*.") == Some(parent))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(name: &str) -> (String, String) {
        let made = rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
        (made.cert.pem(), made.signing_key.serialize_pem())
    }

    #[test]
    fn a_wildcard_covers_one_label() {
        let (chain, key) = pair("*.Shop.test");
        for pem in [format!("{chain}{key}"), format!("{key}{chain}")] {
            for host in ["a.shop.test", "*.shop.test"] {
                assert_eq!(check_pem(&pem, host).unwrap().names, ["*.shop.test"]);
            }
            for host in ["shop.test", "a.b.shop.test", "*.b.shop.test"] {
                assert!(check_pem(&pem, host).unwrap_err().contains("does not cover"), "{host}");
            }
        }
    }

    #[test]
    fn the_error_names_the_unusable_part() {
        let ((chain, key), (_, other)) = (pair("a.test"), pair("a.test"));
        let problem = |pem: &str| check_pem(pem, "a.test").unwrap_err();
        assert!(problem(&key).contains("no certificate"));
        assert!(problem(&chain).contains("no unencrypted private key"));
        assert!(problem(&chain[..100]).contains("not valid PEM"));
        assert!(problem(&format!("{chain}{other}")).contains("does not belong"));
    }
}
