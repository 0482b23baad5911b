//! Encrypts what a control node writes to its disk and into snapshots. See docs/design/security.md#the-store.

use std::fmt;
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::digest::{SHA256, digest};

/// The first byte of an encrypted value. No row, log entry or zstd frame of an earlier format starts with it.
const MARK: u8 = 0;

/// The key of a store. All members of a cluster have the same one.
#[derive(Clone)]
pub struct Cipher(Arc<LessSafeKey>);

/// The value is damaged, or belongs to another key or place.
#[derive(Debug, thiserror::Error)]
#[error("a value cannot be decrypted")]
pub struct Undecryptable;

impl Cipher {
    /// The bytes that the encryption adds to a value: the mark and the tag.
    pub const OVERHEAD: usize = 1 + 16;

    pub fn new(key: &[u8; 32]) -> Self {
        let key = UnboundKey::new(&AES_256_GCM_SIV, key).unwrap_or_else(|_| unreachable!("the key has the right length"));
        Self(Arc::new(LessSafeKey::new(key)))
    }

    /// `place` is the key of the value in the database or snapshot.
    pub fn seal(&self, place: &[u8], clear: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::with_capacity(clear.len() + Self::OVERHEAD);
        sealed.push(MARK);
        sealed.extend_from_slice(clear);
        let tag = self.0.seal_in_place_separate_tag(nonce(place), Aad::from(place), &mut sealed[1..]);
        sealed.extend_from_slice(tag.unwrap_or_else(|_| unreachable!("no value has 64 GiB")).as_ref());
        sealed
    }

    /// A value without encryption stays as it is, because the migration reads earlier formats in the same way.
    pub fn open(&self, place: &[u8], stored: &[u8]) -> Result<Vec<u8>, Undecryptable> {
        let Some(sealed) = stored.strip_prefix(&[MARK]) else { return Ok(stored.to_vec()) };
        let mut clear = sealed.to_vec();
        let length = self.0.open_in_place(nonce(place), Aad::from(place), &mut clear).map_err(|_| Undecryptable)?.len();
        clear.truncate(length);
        Ok(clear)
    }

    /// The key that unit tests use.
    #[cfg(test)]
    pub(crate) fn of_tests() -> Self {
        Self::new(&[7; 32])
    }
}

pub fn is_sealed(stored: &[u8]) -> bool {
    stored.first() == Some(&MARK)
}

/// With GCM-SIV, a repeated nonce shows only whether two versions of one row are equal.
fn nonce(place: &[u8]) -> Nonce {
    let mut nonce = [0; NONCE_LEN];
    nonce.copy_from_slice(&digest(&SHA256, place).as_ref()[..NONCE_LEN]);
    Nonce::assume_unique_for_key(nonce)
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_opens_only_with_its_key_at_its_place() {
        let cipher = Cipher::of_tests();
        let sealed = cipher.seal(b"here", b"password");
        assert!(!sealed.windows(8).any(|bytes| bytes == b"password"));
        assert_eq!(cipher.open(b"here", &sealed).unwrap(), b"password");
        assert!(cipher.open(b"there", &sealed).is_err());
        assert!(Cipher::new(&[8; 32]).open(b"here", &sealed).is_err());
        assert!(cipher.open(b"here", &sealed[..sealed.len() - 1]).is_err());
    }
}
