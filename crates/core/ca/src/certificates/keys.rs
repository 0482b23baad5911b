//! Encrypts the key of the ACME account and the private keys of certificates.

use ring_state::{Certificate, State};
use ring_types::KeyId;
use serde::{Deserialize, Serialize};
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::keyring;
use crate::pki::{SealError, SecretKey};

const ACCOUNT_CONTEXT: &str = "ring/acme-account";

fn context(host: &str) -> String {
    format!("ring/certificate/{host}")
}

/// The private keys of one host, as PEM. The field names are part of the stored format.
#[derive(Default, Serialize, Deserialize, ZeroizeOnDrop)]
pub struct CertificateKeys {
    /// The key of the issued certificate.
    pub issued: Option<String>,
    /// The key of the open order.
    pub order: Option<String>,
}

/// Encrypts the keys of `host`. The result is empty if there is no key.
pub fn seal_keys(secret: &SecretKey, state: &State, host: &str, keys: &CertificateKeys) -> Result<(KeyId, Vec<u8>), SealError> {
    if keys.issued.is_none() && keys.order.is_none() {
        return Ok((state.current_key_id(), Vec::new()));
    }
    let clear = Zeroizing::new(serde_json::to_vec(keys).map_err(|_| SealError::Seal)?);
    keyring::seal(secret, state, &context(host), &clear)
}

/// Decrypts the keys of a certificate.
pub fn open_keys(secret: &SecretKey, state: &State, row: &Certificate) -> Result<CertificateKeys, SealError> {
    if row.sealed.is_empty() {
        return Ok(CertificateKeys::default());
    }
    let clear = keyring::open(secret, state, row.key, &context(&row.host), &row.sealed)?;
    serde_json::from_slice(&clear).map_err(|_| SealError::Open)
}

/// Returns the keys of `host`, encrypted with the current data key.
pub(crate) fn rekey(secret: &SecretKey, state: &State, host: &str) -> Result<Vec<u8>, SealError> {
    let keys = open_keys(secret, state, state.certificate(host).ok_or(SealError::Open)?)?;
    Ok(seal_keys(secret, state, host, &keys)?.1)
}

/// Encrypts the key of the ACME account.
pub fn seal_account(secret: &SecretKey, state: &State, pkcs8: &[u8]) -> Result<(KeyId, Vec<u8>), SealError> {
    keyring::seal(secret, state, ACCOUNT_CONTEXT, pkcs8)
}

/// Decrypts the key of the ACME account.
pub fn open_account(secret: &SecretKey, state: &State) -> Result<Zeroizing<Vec<u8>>, SealError> {
    let account = state.acme_account().ok_or(SealError::Open)?;
    keyring::open(secret, state, account.key, ACCOUNT_CONTEXT, &account.sealed)
}

/// Returns the key of the ACME account, encrypted with the current data key.
pub(crate) fn rekey_account(secret: &SecretKey, state: &State) -> Result<Vec<u8>, SealError> {
    let clear = open_account(secret, state)?;
    Ok(seal_account(secret, state, &clear)?.1)
}
