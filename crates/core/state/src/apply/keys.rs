//! Commands for data keys and rekeyed values.

use std::sync::Arc;

use ring_types::{DeploymentId, KeyId, Revision, SecretId, WebhookId};

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{
    DataKey, Deployment, NewDataKey, PreviousVersion, RefusalReason, RegistryPassword, Rekey, Reply, Row, RowKey, SealedValue,
    Secret, Webhook, limits,
};

impl Tx<'_> {
    /// Stores the first data key of a new cluster. No other key encrypts anything.
    pub(super) fn first_data_key(&mut self, sealed: &[u8]) {
        self.put_data_key(DataKey {
            id: KeyId(1),
            sealed: sealed.to_vec(),
            created_at: self.at,
            settled: true,
            version: self.revision,
        });
    }

    fn put_data_key(&mut self, key: DataKey) {
        self.put(Row::DataKey(Arc::new(key)));
    }

    pub(super) fn rotate_data_key(&mut self, request: &NewDataKey) -> CommandResult {
        if request.id != self.state.current_key_id().next() {
            return Err(reason!(ConcurrentKeyRotation));
        }
        if self.state.data_keys.len() >= limits::DATA_KEYS {
            return Err(reason!(TooManyDataKeys, count = self.state.data_keys.len(), limit = limits::DATA_KEYS));
        }
        self.put_data_key(DataKey {
            id: request.id,
            sealed: request.sealed.clone(),
            created_at: self.at,
            settled: false,
            version: self.revision,
        });
        Ok(Reply::Done)
    }

    /// Rejects values whose data key was deleted, because they cannot be decrypted.
    pub(super) fn check_key(&self, key: KeyId) -> Result<(), RefusalReason> {
        if self.state.accepts_key(key) {
            return Ok(());
        }
        Err(reason!(DataKeyDeleted))
    }

    pub(super) fn rekey(&mut self, request: &Rekey) -> CommandResult {
        let mut skipped = 0;
        for one in &request.values {
            let fits = request.key == self.state.current_key_id()
                && match &one.value {
                    SealedValue::Secret { id, version } => self.rekey_secret(*id, *version, request.key, &one.sealed),
                    SealedValue::OtherSecretValue { id, number } => {
                        self.rekey_other_value(*id, *number, request.key, &one.sealed)
                    }
                    SealedValue::Password { deployment, digest } => {
                        self.rekey_password(*deployment, digest, request.key, &one.sealed)
                    }
                    SealedValue::ReleasePassword { release, member, digest } => {
                        self.rekey_release_password((release, member), digest, request.key, &one.sealed)
                    }
                    SealedValue::Webhook { id, key } => self.rekey_webhook(*id, *key, request.key, &one.sealed),
                    SealedValue::Certificate { host, version } => {
                        self.rekey_certificate(host, *version, request.key, &one.sealed)
                    }
                    SealedValue::AcmeAccount => self.rekey_acme_account(request.key, &one.sealed),
                };
            skipped += u32::from(!fits);
        }
        Ok(Reply::Planned { skipped })
    }

    fn rekey_secret(&mut self, id: SecretId, version: Revision, key: KeyId, sealed: &[u8]) -> bool {
        let Some(secret) = self.state.secret(id).filter(|secret| secret.version == version) else { return false };
        let secret = Secret { sealed: sealed.to_vec(), key, version: self.revision, ..Secret::clone(secret) };
        self.put(Row::Secret(Arc::new(secret)));
        true
    }

    fn rekey_password(&mut self, id: DeploymentId, digest: &[u8; 32], key: KeyId, sealed: &[u8]) -> bool {
        let Some(found) = self.state.deployment(id).filter(|_| self.state.registry_password(id, digest, key).is_some()) else {
            return false;
        };
        let rekeyed = |password: &RegistryPassword| {
            if password.digest == *digest && password.key != key {
                RegistryPassword { sealed: sealed.to_vec(), key, ..password.clone() }
            } else {
                password.clone()
            }
        };
        let previous = |before: &Arc<PreviousVersion>| {
            let registry_password = before.registry_password.as_ref().map(rekeyed);
            Arc::new(PreviousVersion { registry_password, ..PreviousVersion::clone(before) })
        };
        let deployment = Deployment {
            registry_password: found.registry_password.as_ref().map(rekeyed),
            previous: found.previous.as_ref().map(previous),
            version: self.revision,
            ..Deployment::clone(found)
        };
        self.put(Row::Deployment(Arc::new(deployment)));
        true
    }

    fn rekey_webhook(&mut self, id: WebhookId, was: KeyId, key: KeyId, sealed: &[u8]) -> bool {
        let Some(found) = self.state.webhook(id).filter(|webhook| webhook.key == was && was != key) else { return false };
        let webhook = Webhook { sealed: sealed.to_vec(), key, ..Webhook::clone(found) };
        self.put_webhook(webhook);
        true
    }

    pub(super) fn settle_data_key(&mut self, key: KeyId) -> CommandResult {
        let Some(current) = self.state.data_key(key).filter(|key| key.id == self.state.current_key_id() && !key.settled).cloned()
        else {
            return Ok(Reply::Planned { skipped: 1 });
        };
        if self.state.values_with_old_keys().next().is_some() {
            return Ok(Reply::Planned { skipped: 1 });
        }
        let old: Vec<_> = self.state.data_keys.keys().copied().filter(|id| *id != key).collect();
        for id in old {
            self.delete(RowKey::DataKey(id));
        }
        self.put_data_key(DataKey { settled: true, version: self.revision, ..DataKey::clone(&current) });
        Ok(Reply::Planned { skipped: 0 })
    }
}
