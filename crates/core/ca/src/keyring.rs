//! The keyring: the data keys that encrypt stored values. The secret key encrypts only them and the key of the certificate
//! authority.

use ring_state::State;
use ring_types::{ClusterId, KeyId};
use zeroize::Zeroizing;

use crate::pki::{SealError, SecretKey};

fn context(cluster: ClusterId, id: KeyId) -> String {
    format!("ring/data-key/{cluster}/{id}")
}

/// Creates a data key and returns it in the encrypted form for the state.
pub fn new_data_key(secret: &SecretKey, cluster: ClusterId, id: KeyId) -> Result<Vec<u8>, SealError> {
    secret.seal(&context(cluster, id), SecretKey::generate().expose())
}

/// Returns the data key `id`. Id 0 is the secret key itself, which encrypts values of releases without data keys.
fn key(secret: &SecretKey, state: &State, id: KeyId) -> Result<SecretKey, SealError> {
    if id == KeyId(0) {
        return Ok(secret.clone());
    }
    let (Some(found), Some(meta)) = (state.data_key(id), state.meta()) else { return Err(SealError::NoDataKey(id.0)) };
    SecretKey::from_bytes(&secret.open(&context(meta.cluster, id), &found.sealed)?)
}

/// Encrypts a value with the current data key. Decryption needs the same `context`.
pub(crate) fn seal(secret: &SecretKey, state: &State, context: &str, clear: &[u8]) -> Result<(KeyId, Vec<u8>), SealError> {
    let id = state.current_key_id();
    Ok((id, key(secret, state, id)?.seal(context, clear)?))
}

/// Decrypts a value with the data key `id` and the same `context`.
pub(crate) fn open(
    secret: &SecretKey,
    state: &State,
    id: KeyId,
    context: &str,
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, SealError> {
    key(secret, state, id)?.open(context, sealed)
}
