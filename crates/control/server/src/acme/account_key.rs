//! The P-256 key of the ACME account, in the formats of JOSE.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, SigningKey};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::acme::failure::Failure;

/// Bytes of a coordinate, and of each half of a signature.
const FIELD_LEN: usize = 32;

pub(crate) fn base64url(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) struct AccountKey(KeyPair);

impl AccountKey {
    pub(crate) fn generate() -> Result<Self, Failure> {
        KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map(Self).map_err(Failure::internal)
    }

    pub(crate) fn from_pkcs8(der: &[u8]) -> Result<Self, Failure> {
        KeyPair::from_pkcs8_der_and_sign_algo(&der.into(), &PKCS_ECDSA_P256_SHA256).map(Self).map_err(Failure::internal)
    }

    pub(crate) fn pkcs8(&self) -> &[u8] {
        self.0.serialized_der()
    }

    /// The public key. The thumbprint needs the members in alphabetical order (RFC 7638).
    pub(crate) fn jwk(&self) -> Value {
        let (x, y) = self.0.public_key_raw()[1..].split_at(FIELD_LEN);
        json!({"crv": "P-256", "kty": "EC", "x": base64url(x), "y": base64url(y)})
    }

    pub(crate) fn thumbprint(&self) -> String {
        base64url(Sha256::digest(self.jwk().to_string()))
    }

    /// Signs with ES256.
    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Failure> {
        let der = self.0.sign(message).map_err(Failure::internal)?;
        fixed_signature(&der).ok_or_else(|| Failure::internal("the signature has an unknown format"))
    }
}

/// Converts a DER sequence of two integers to two numbers of fixed length.
fn fixed_signature(der: &[u8]) -> Option<Vec<u8>> {
    let mut rest = der.get(2..)?;
    let mut fixed = vec![0; 2 * FIELD_LEN];
    for half in fixed.chunks_mut(FIELD_LEN) {
        let (number, tail) = rest.get(2..)?.split_at_checked(usize::from(*rest.get(1)?))?;
        let number = &number[number.len().saturating_sub(FIELD_LEN)..];
        half[FIELD_LEN - number.len()..].copy_from_slice(number);
        rest = tail;
    }
    Some(fixed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_and_short_integers_get_the_same_length() {
        let der = [vec![0x30_u8, 68, 2, 33, 0], vec![0x80; 32], vec![2, 31], vec![7; 31]].concat();
        assert_eq!(fixed_signature(&der).unwrap(), [vec![0x80_u8; 32], vec![0], vec![7; 31]].concat());
        assert_eq!(fixed_signature(&der[..50]), None);
    }
}
