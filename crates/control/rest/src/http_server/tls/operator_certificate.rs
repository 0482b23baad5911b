//! A certificate of the operator for the REST API. Changed files are loaded again.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ring_ca::pki::PkiError;
use ring_types::with_causes;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio_util::sync::CancellationToken;

use super::ApiTls;

/// Interval between two checks of the files.
pub(crate) const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateFiles {
    /// PEM file with the certificate, followed by its chain.
    pub(crate) certificate: PathBuf,
    /// PEM file with the private key.
    pub(crate) key: PathBuf,
}

/// The contents of both files.
type Content = (Vec<u8>, Vec<u8>);

impl CertificateFiles {
    /// Loads the certificate.
    ///
    /// # Errors
    /// [`PkiError`] when a file cannot be read or is invalid, or the key does not belong to the certificate.
    pub(crate) fn open(&self) -> Result<ApiTls, PkiError> {
        let (chain, key) = parse(&self.read()?)?;
        ApiTls::new(chain, key)
    }

    fn read(&self) -> Result<Content, PkiError> {
        Ok((read(&self.certificate)?, read(&self.key)?))
    }
}

fn read(path: &Path) -> Result<Vec<u8>, PkiError> {
    std::fs::read(path).map_err(|source| PkiError::File { action: "read", path: path.to_owned(), source })
}

fn parse((certificate, key): &Content) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), PkiError> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(certificate)
        .collect::<Result<_, _>>()
        .map_err(|e| PkiError::malformed("server.tls.certificate", e))?;
    if chain.is_empty() {
        return Err(PkiError::malformed("server.tls.certificate", "the file contains no PEM certificate"));
    }
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|e| PkiError::malformed("server.tls.key", e))?;
    Ok((chain, key))
}

/// Checks the files in the interval `every` until `stop`, and uses a changed certificate. An invalid certificate is logged and
/// ignored.
pub(crate) async fn reload_certificate(tls: Arc<ApiTls>, files: CertificateFiles, every: Duration, stop: CancellationToken) {
    let mut served = files.read().ok();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(every) => {}
        }
        // The two files are written one after the other. A pair that does not match is checked again.
        let found = files.read().ok();
        if found == served {
            continue;
        }
        let Some(content) = &found else { continue };
        match parse(content).and_then(|(chain, key)| tls.replace(chain, key)) {
            Ok(()) => {
                tracing::info!("the REST API now uses the new certificate in {}", files.certificate.display());
                served = found;
            }
            Err(error) => tracing::warn!(
                "cannot use the new certificate in {}; keeping the old one: {}",
                files.certificate.display(),
                with_causes(&error)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_ca::pki::{Authority, CertificateRequest, HostKey, Identity};

    use super::*;

    fn pair(dir: &Path) -> CertificateFiles {
        let cluster = ring_types::ClusterId(uuid::Uuid::nil());
        let (authority, key) = (Authority::create(cluster).unwrap(), HostKey::generate().unwrap());
        let identity = Identity { cluster, member: Some(ring_types::MemberId(1)), node: None };
        let csr = key.request().unwrap();
        let request = CertificateRequest { csr_pem: &csr, identity, addresses: vec![], lifetime: Duration::from_hours(1) };
        let chain = format!("{}{}", authority.sign(&request).unwrap(), authority.certificate_pem());
        let files = CertificateFiles { certificate: dir.join("c.pem"), key: dir.join("k.pem") };
        std::fs::write(&files.certificate, chain).unwrap();
        std::fs::write(&files.key, key.to_pem()).unwrap();
        files
    }

    #[test]
    fn a_valid_pair_is_loaded_and_an_invalid_one_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let files = pair(dir.path());
        assert!(files.open().is_ok());
        std::fs::write(&files.key, HostKey::generate().unwrap().to_pem()).unwrap();
        let refused = files.open().err().unwrap();
        assert!(matches!(refused, PkiError::Tls(_)), "{refused}");
        std::fs::write(&files.certificate, "").unwrap();
        let refused = files.open().err().unwrap().to_string();
        assert!(refused.contains("server.tls.certificate"), "{refused}");
        std::fs::remove_file(&files.key).unwrap();
        assert!(files.open().err().unwrap().to_string().contains("k.pem"));
    }

    #[tokio::test]
    async fn only_valid_files_are_reloaded() {
        let dir = tempfile::tempdir().unwrap();
        let files = pair(dir.path());
        let tls = Arc::new(files.open().unwrap());
        let leaf = |tls: &ApiTls| tls.current.0.load().cert[0].clone();
        let first = leaf(&tls);
        let (every, stop) = (Duration::from_millis(10), CancellationToken::new());
        let keeping = tokio::spawn(reload_certificate(tls.clone(), files.clone(), every, stop.clone()));
        // The files are checked many times during the sleep.
        std::fs::write(&files.key, "nothing").unwrap();
        tokio::time::sleep(every * 20).await;
        assert_eq!(leaf(&tls), first);
        pair(dir.path());
        let changed = async {
            while leaf(&tls) == first {
                tokio::time::sleep(every).await;
            }
        };
        tokio::time::timeout(RELOAD_INTERVAL, changed).await.unwrap();
        stop.cancel();
        keeping.await.unwrap();
    }
}
