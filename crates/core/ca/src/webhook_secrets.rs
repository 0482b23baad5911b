//! The secrets that sign the requests to webhooks.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring_state::{State, Webhook};
use ring_types::{KeyId, RequestId, WebhookId};
use zeroize::Zeroizing;

use crate::keyring;
use crate::pki::{SealError, SecretKey};

fn context(id: WebhookId) -> String {
    format!("ring/webhook/{id}")
}

/// Encrypts the secret of the webhook `id`.
pub fn seal(key: &SecretKey, state: &State, id: WebhookId, secret: &str) -> Result<(KeyId, Vec<u8>), SealError> {
    keyring::seal(key, state, &context(id), secret.as_bytes())
}

/// Returns the secret of a webhook, encrypted with the current data key.
pub(crate) fn rekey(key: &SecretKey, state: &State, id: WebhookId) -> Result<Vec<u8>, SealError> {
    let clear = open(key, state, state.webhook(id).ok_or(SealError::Open)?)?;
    Ok(keyring::seal(key, state, &context(id), &clear)?.1)
}

/// Decrypts the secret of a webhook.
pub fn open(key: &SecretKey, state: &State, webhook: &Webhook) -> Result<Zeroizing<Vec<u8>>, SealError> {
    keyring::open(key, state, webhook.key, &context(webhook.id), &webhook.sealed)
}

/// Generates a secret. A repeated request gets the same secret, so that a lost reply does no harm.
pub fn generate(key: &SecretKey, request: RequestId) -> String {
    format!("ring_whs_{}", URL_SAFE_NO_PAD.encode(key.derive(&[b"webhook", request.0.as_bytes()])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_opens_for_its_webhook_only() {
        let (key, state) = (SecretKey::generate(), State::default());
        let id = |n| WebhookId(uuid::Uuid::from_u128(n));
        let (by, sealed) = seal(&key, &state, id(1), "hush").unwrap();
        assert_eq!(keyring::open(&key, &state, by, &context(id(1)), &sealed).unwrap().as_slice(), b"hush");
        assert_eq!(keyring::open(&key, &state, by, &context(id(2)), &sealed), Err(SealError::Open));
        let request = RequestId(uuid::Uuid::from_u128(7));
        assert_eq!(generate(&key, request), generate(&key, request));
        assert_ne!(generate(&key, request), generate(&SecretKey::generate(), request));
    }
}
