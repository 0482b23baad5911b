//! Secrets, and the earlier and new values that versions of deployments keep.
//!
//! A version reads the value with which it was applied. All other readers get the current value, which an apply replaces only
//! after its success. `ring secret create` deletes all other values, so no rollback brings back a revoked password.

use std::collections::BTreeMap;
use std::fmt;

use ring_types::{KeyId, Name, Revision, SecretId, Timestamp};

/// A secret. The state contains only the encrypted value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Secret {
    /// Secret id. The encryption authenticates it.
    pub id: SecretId,
    pub namespace: Name,
    pub name: Name,
    /// Nonce and ciphertext.
    pub sealed: Vec<u8>,
    /// The data key that encrypted the value.
    pub key: KeyId,
    pub history: SecretHistory,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// The numbers of values, by the name of the secret. A number that the secret no longer has stands for the current value.
pub type PinnedSecrets = BTreeMap<String, u64>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretHistory {
    /// The index of the log entry that has stored the current value.
    pub number: u64,
    /// [`ApplySecret::digest`] of the current value. Empty until an apply has contained it.
    pub digest: String,
    /// A request outside an apply has stored the current value, and no apply has contained it yet.
    pub is_rotated: bool,
    /// The values that only versions and releases refer to.
    pub others: Vec<SecretValue>,
    /// The value of the last apply, until its success.
    pub pending: Option<u64>,
    /// The deployments that have to be done with `pending`. Empty if a release decides.
    pub readers: Vec<Name>,
    /// The digests of the applied values that a rotation has deleted, the latest last.
    pub revoked: Vec<String>,
}

/// A value that is not the current one. The fields are those of [`Secret`] and [`SecretHistory`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretValue {
    pub number: u64,
    pub sealed: Vec<u8>,
    pub key: KeyId,
    pub digest: String,
}

/// One secret of a manifest.
#[derive(Clone, PartialEq, Eq)]
pub struct ApplySecret {
    /// The id of the existing secret, if there is one.
    pub id: SecretId,
    pub namespace: Name,
    pub name: Name,
    pub sealed: Vec<u8>,
    pub key: KeyId,
    /// A keyed hash, with which the state machine recognises a value that it cannot decrypt.
    pub digest: String,
    /// The number of the current value, if the proposer has found it equal. A value from `ring secret create` has no digest.
    pub equal_to: Option<u64>,
}

impl fmt::Debug for ApplySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApplySecret").field("namespace", &self.namespace).field("name", &self.name).finish_non_exhaustive()
    }
}

impl Secret {
    /// The value with this number, unless it is the current one or was deleted.
    pub fn other_value(&self, number: u64) -> Option<&SecretValue> {
        self.history.others.iter().find(|value| value.number == number)
    }

    pub fn has_value(&self, number: u64) -> bool {
        self.history.number == number || self.other_value(number).is_some()
    }

    /// The data key and the encrypted value for a reader with these pins.
    pub fn sealed_for(&self, pins: &PinnedSecrets) -> (KeyId, &[u8]) {
        let pinned = pins.get(self.name.as_str()).and_then(|number| self.other_value(*number));
        pinned.map_or((self.key, &self.sealed), |value| (value.key, &value.sealed))
    }
}
