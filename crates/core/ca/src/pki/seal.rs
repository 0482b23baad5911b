//! The secret key of a cluster. It encrypts data keys and the key of the certificate authority, and derives tokens.

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

const KEY_LEN: usize = 32;

/// The reason why encryption or decryption failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The text is not 32 bytes in base64.
    #[error("the secret key must be 32 bytes in base64")]
    Key,
    /// The value belongs to another key or context, or is damaged.
    #[error("cannot decrypt the value: it was encrypted with another secret key, or is damaged")]
    Open,
    /// The data key of the value does not exist.
    #[error("cannot decrypt the value: this cluster has no data key {0}")]
    NoDataKey(u64),
    /// The cipher failed.
    #[error("cannot encrypt the value")]
    Seal,
}

/// The 32 bytes that all control nodes of a cluster share.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct SecretKey([u8; KEY_LEN]);

impl SecretKey {
    /// Generates a new key.
    pub fn generate() -> Self {
        Self(rand::random())
    }

    /// Parses a key from base64.
    ///
    /// # Errors
    /// [`SealError::Key`] when the text is not 32 bytes in base64.
    pub fn from_base64(text: &str) -> Result<Self, SealError> {
        let bytes = Zeroizing::new(STANDARD.decode(text.trim()).map_err(|_| SealError::Key)?);
        Self::from_bytes(&bytes)
    }

    /// Creates a key from its bytes.
    ///
    /// # Errors
    /// [`SealError::Key`] when the length is not 32.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, SealError> {
        bytes.try_into().map(Self).map_err(|_| SealError::Key)
    }

    /// Returns the key as base64.
    pub fn to_base64(&self) -> Zeroizing<String> {
        Zeroizing::new(STANDARD.encode(self.0))
    }

    /// Returns the bytes of the key, for the reply to a joining control node.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Encrypts `clear`. Decryption needs the same `context`.
    ///
    /// # Errors
    /// [`SealError::Seal`] when the cipher fails, for example for more than 256 GiB.
    pub fn seal(&self, context: &str, clear: &[u8]) -> Result<Vec<u8>, SealError> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        // A buffer that grows for the tag would leave the clear text in freed memory.
        let mut sealed = Zeroizing::new(Vec::with_capacity(clear.len() + CHACHA20_POLY1305.tag_len()));
        sealed.extend_from_slice(clear);
        self.cipher()?
            .seal_in_place_append_tag(Nonce::from(&nonce), Aad::from(context), &mut *sealed)
            .map_err(|_| SealError::Seal)?;
        Ok([nonce.as_slice(), &sealed].concat())
    }

    /// Decrypts a value with the `context` of its encryption.
    ///
    /// # Errors
    /// [`SealError::Open`] when the key or context is wrong, or the value is damaged.
    pub fn open(&self, context: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, SealError> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>().ok_or(SealError::Open)?;
        let mut clear = Zeroizing::new(sealed.to_vec());
        let opened = self.cipher()?.open_in_place(Nonce::from(nonce), Aad::from(context), &mut clear);
        let length = opened.map_err(|_| SealError::Open)?.len();
        clear.truncate(length);
        Ok(clear)
    }

    /// Derives 32 bytes from the key and `context`. A repeated request gets the same bytes, although nothing is stored.
    pub fn derive(&self, context: &[&[u8]]) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).unwrap_or_else(|_| unreachable!("any key length is valid"));
        for part in context {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac.finalize().into_bytes().into()
    }

    /// The password of a repository in a backup target. It needs no state, because it must open backups after the loss of all hosts.
    pub fn backup_password(&self, repository: &str) -> String {
        hex::encode(self.derive(&[b"backup", repository.as_bytes()]))
    }

    fn cipher(&self) -> Result<LessSafeKey, SealError> {
        UnboundKey::new(&CHACHA20_POLY1305, &self.0).map(LessSafeKey::new).map_err(|_| SealError::Key)
    }
}

impl std::fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_value_opens_only_for_the_same_purpose() {
        let key = SecretKey::generate();
        let sealed = key.seal("secret/1", b"hush").unwrap();
        assert_eq!(key.open("secret/1", &sealed).unwrap().as_slice(), b"hush");
        assert_eq!(key.open("secret/2", &sealed), Err(SealError::Open));
        assert_eq!(SecretKey::generate().open("secret/1", &sealed), Err(SealError::Open));
        let mut damaged = sealed.clone();
        *damaged.last_mut().unwrap() ^= 1;
        assert_eq!(key.open("secret/1", &damaged), Err(SealError::Open));
        assert_eq!(key.open("secret/1", &sealed[..5]), Err(SealError::Open));
    }

    /// OpenSSL has encrypted this value.
    #[test]
    fn a_stored_value_is_the_nonce_and_the_output_of_chacha20_poly1305() {
        let stored = hex::decode("090909090909090909090909940c88bfca61a6852e51ecbdc7805f7be46fa4ff").unwrap();
        assert_eq!(SecretKey([7; KEY_LEN]).open("secret/1", &stored).unwrap().as_slice(), b"hush");
    }

    #[test]
    fn encryption_is_randomised() {
        let key = SecretKey::generate();
        assert_ne!(key.seal("c", b"v").unwrap(), key.seal("c", b"v").unwrap());
    }

    #[test]
    fn a_key_reads_back_from_its_text() {
        let key = SecretKey::generate();
        assert_eq!(SecretKey::from_base64(&format!("{}\n", *key.to_base64())).unwrap(), key);
        assert_eq!(SecretKey::from_base64("c2hvcnQ="), Err(SealError::Key));
        assert_eq!(SecretKey::from_base64("!"), Err(SealError::Key));
    }

    #[test]
    fn derived_bytes_depend_on_key_and_context() {
        let key = SecretKey::generate();
        assert_eq!(key.derive(&[b"a", b"b"]), key.derive(&[b"a", b"b"]));
        assert_ne!(key.derive(&[b"a", b"b"]), key.derive(&[b"ab", b""]));
        assert_ne!(key.derive(&[b"a"]), SecretKey::generate().derive(&[b"a"]));
    }
}
