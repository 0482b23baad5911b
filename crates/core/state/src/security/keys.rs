//! The data keys. They encrypt secrets, registry passwords, the signing secrets of webhooks, and the private keys of the ingress.
//!
//! The state contains each data key, encrypted with the secret key of the cluster. An encrypted value names its data key. The key
//! with the highest id is the current one. A rotation adds a data key, and the leader then rekeys all values. The rotation is
//! complete when no value uses an older key.

use std::sync::Arc;

use ring_types::{DeploymentId, KeyId, Name, Revision, SecretId, Timestamp, WebhookId};

use crate::{Deployment, HistoryKey, RegistryPassword, Release, State};

#[derive(Clone, PartialEq, Eq)]
pub struct DataKey {
    /// Id of the data key.
    pub id: KeyId,
    /// Nonce and ciphertext, encrypted with the secret key of the cluster.
    pub sealed: Vec<u8>,
    /// Creation time.
    pub created_at: Timestamp,
    /// No value uses an older data key.
    pub settled: bool,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl std::fmt::Debug for DataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DataKey").field("id", &self.id).field("settled", &self.settled).finish_non_exhaustive()
    }
}

/// A new data key, which becomes the current one.
#[derive(Clone, PartialEq, Eq)]
pub struct NewDataKey {
    /// The next free id. Another id is rejected, because a concurrent rotation was faster.
    pub id: KeyId,
    /// Nonce and ciphertext, encrypted with the secret key of the cluster.
    pub sealed: Vec<u8>,
}

impl std::fmt::Debug for NewDataKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NewDataKey").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Identifies an encrypted value in the version that was read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SealedValue {
    /// The value of a secret.
    Secret {
        id: SecretId,
        /// The version that was read.
        version: Revision,
    },
    /// One of [`crate::SecretHistory::others`].
    OtherSecretValue { id: SecretId, number: u64 },
    /// The registry password of a deployment. The previous version of the deployment may contain the same one.
    Password {
        deployment: DeploymentId,
        /// Digest of the password. It changes with the password.
        digest: [u8; 32],
    },
    /// The registry password of a member of a release.
    ReleasePassword {
        release: HistoryKey,
        member: Name,
        /// Digest of the password, because a later history can have the same name and number.
        digest: [u8; 32],
    },
    /// The signing secret of a webhook. It never changes, but each delivery changes the version of its row. So the key identifies
    /// it.
    Webhook {
        id: WebhookId,
        /// The data key that encrypted the secret.
        key: KeyId,
    },
    /// The private keys of a certificate.
    Certificate {
        host: String,
        /// The version that was read.
        version: Revision,
    },
    /// The key of the ACME account. It never changes.
    AcmeAccount,
}

/// Values that were encrypted again with a new data key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rekey {
    /// The new data key. Nothing happens if it is not the current one.
    pub key: KeyId,
    /// At most [`crate::limits::REKEYED_VALUES_PER_ENTRY`]. Values that have changed since the read are skipped.
    pub values: Vec<RekeyedValue>,
}

/// One value that was encrypted again.
#[derive(Clone, PartialEq, Eq)]
pub struct RekeyedValue {
    pub value: SealedValue,
    /// Nonce and ciphertext.
    pub sealed: Vec<u8>,
}

impl std::fmt::Debug for RekeyedValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Resealed").field("value", &self.value).finish_non_exhaustive()
    }
}

impl State {
    pub fn data_key(&self, id: KeyId) -> Option<&Arc<DataKey>> {
        self.data_keys.get(&id)
    }

    /// The current data key. None in an old cluster without data keys, where the secret key encrypts the values.
    pub fn current_data_key(&self) -> Option<&Arc<DataKey>> {
        self.data_keys.get_max().map(|(_, key)| key)
    }

    /// Id of the key that encrypts new values.
    pub fn current_key_id(&self) -> KeyId {
        self.current_data_key().map_or(KeyId(0), |key| key.id)
    }

    /// The state accepts values that were encrypted with this key: the key exists and is not being removed.
    pub fn accepts_key(&self, key: KeyId) -> bool {
        if key == KeyId(0) { self.current_data_key().is_none_or(|key| !key.settled) } else { self.data_key(key).is_some() }
    }

    /// Values that the current key did not encrypt, in a fixed order.
    pub fn values_with_old_keys(&self) -> impl Iterator<Item = SealedValue> + '_ {
        let key = self.current_key_id();
        let secrets = self.secrets().filter(move |secret| secret.key != key);
        let secrets = secrets.map(|secret| SealedValue::Secret { id: secret.id, version: secret.version });
        // These values come later, because their new encryption changes the version of the row.
        let secrets = secrets.chain(self.secrets().flat_map(move |secret| {
            let old = secret.history.others.iter().filter(move |value| value.key != key);
            old.map(|value| SealedValue::OtherSecretValue { id: secret.id, number: value.number })
        }));
        let webhooks = self.webhooks().filter(move |webhook| webhook.key != key);
        let webhooks = webhooks.map(|webhook| SealedValue::Webhook { id: webhook.id, key: webhook.key });
        let passwords = self.deployments().flat_map(move |deployment| old_passwords(deployment, key));
        let passwords = passwords.chain(self.releases().flat_map(move |release| old_release_passwords(release, key)));
        let certificates = self.certificates().filter(move |one| one.key != key && !one.sealed.is_empty());
        let certificates = certificates.map(|one| SealedValue::Certificate { host: one.host.clone(), version: one.version });
        let account = self.acme_account().filter(|account| account.key != key).map(|_| SealedValue::AcmeAccount);
        secrets.chain(webhooks).chain(passwords).chain(certificates).chain(account)
    }

    /// A registry password of a deployment or of its previous version, unless the key `not_with` encrypted it.
    pub fn registry_password(&self, deployment: DeploymentId, digest: &[u8; 32], not_with: KeyId) -> Option<&RegistryPassword> {
        passwords(self.deployment(deployment)?).find(|password| password.digest == *digest && password.key != not_with)
    }
}

/// The registry passwords in the row of a deployment.
fn passwords(deployment: &Deployment) -> impl Iterator<Item = &RegistryPassword> {
    let previous = deployment.previous.as_ref().and_then(|previous| previous.registry_password.as_ref());
    deployment.registry_password.iter().chain(previous)
}

fn old_passwords(deployment: &Deployment, key: KeyId) -> impl Iterator<Item = SealedValue> + use<> {
    let mut digests: Vec<_> = passwords(deployment).filter(|password| password.key != key).map(|one| one.digest).collect();
    digests.dedup();
    let deployment = deployment.id;
    digests.into_iter().map(move |digest| SealedValue::Password { deployment, digest })
}

fn old_release_passwords(release: &Release, key: KeyId) -> impl Iterator<Item = SealedValue> {
    release.members.iter().filter_map(move |member| {
        let digest = member.registry_password.as_ref().filter(|password| password.key != key)?.digest;
        Some(SealedValue::ReleasePassword { release: release.key(), member: member.spec.name.clone(), digest })
    })
}
