//! The certificates that ingress nodes serve, and the encryption of their private keys.

mod keys;
mod pem;

use ring_state::{State, TlsHost};
use zeroize::Zeroizing;

use crate::pki::SecretKey;
use crate::secrets;

pub use keys::{CertificateKeys, open_account, open_keys, seal_account, seal_keys};
pub(crate) use keys::{rekey, rekey_account};
pub use pem::{CertificateInfo, check_pem, describe};

/// Returns the chain and the private key for a host as PEM. None means that the certificate is not issued yet.
///
/// # Errors
/// The problem and the next step, if the secret or the key is missing or unusable.
pub fn served_pem(secret: &SecretKey, state: &State, tls_host: &TlsHost) -> Result<Option<String>, String> {
    let (host, namespace) = (&tls_host.host, &tls_host.namespace);
    let Some(name) = &tls_host.secret else { return issued_pem(secret, state, tls_host) };
    let clear = Zeroizing::new(secrets::open(secret, state, namespace, name)?);
    let pem = String::from_utf8_lossy(&clear);
    check_pem(&pem, host).map_err(|problem| {
        format!(
            "secret '{name}' in namespace '{namespace}': {problem}: store the certificate of {host}, its chain and its \
             private key in this secret, as one PEM file"
        )
    })?;
    Ok(Some(pem.into_owned()))
}

fn issued_pem(secret: &SecretKey, state: &State, TlsHost { host, namespace, .. }: &TlsHost) -> Result<Option<String>, String> {
    let Some(row) = state.certificate(host).filter(|row| row.serves(namespace)) else { return Ok(None) };
    let Some(issued) = &row.issued else { return Ok(None) };
    let unusable = |problem: &str| format!("certificate {host}: {problem}: run `ring certificate renew {host}`");
    let keys = open_keys(secret, state, row).map_err(|error| unusable(&error.to_string()))?;
    let key = keys.issued.as_deref().ok_or_else(|| unusable("the private key is missing"))?;
    Ok(Some(format!("{}\n{key}", issued.chain.trim_end())))
}
