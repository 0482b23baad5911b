//! Encrypts secrets before they are proposed, and decrypts them only for agents that need them.

use ring_state::{ApplySecret, Deployment, PinnedSecrets, State};
use ring_types::{KeyId, Name, SecretId};

use crate::keyring;
use crate::pki::{SealError, SecretKey};

fn context(id: SecretId) -> String {
    format!("ring/secret/{id}")
}

/// Encrypts a value for the secret `id`.
pub fn seal(key: &SecretKey, state: &State, id: SecretId, value: &[u8]) -> Result<(KeyId, Vec<u8>), SealError> {
    keyring::seal(key, state, &context(id), value)
}

/// Returns the value of a secret, encrypted with the current data key.
pub(crate) fn rekey(key: &SecretKey, state: &State, id: SecretId) -> Result<Vec<u8>, SealError> {
    let found = state.secret(id).ok_or(SealError::Open)?;
    let clear = keyring::open(key, state, found.key, &context(id), &found.sealed)?;
    Ok(keyring::seal(key, state, &context(id), &clear)?.1)
}

/// Like [`rekey`], for a value that is not the current one.
pub(crate) fn rekey_other(key: &SecretKey, state: &State, id: SecretId, number: u64) -> Result<Vec<u8>, SealError> {
    let found = state.secret(id).and_then(|secret| secret.other_value(number)).ok_or(SealError::Open)?;
    let clear = keyring::open(key, state, found.key, &context(id), &found.sealed)?;
    Ok(keyring::seal(key, state, &context(id), &clear)?.1)
}

/// Encrypts a value of a manifest. `new_id` is used if the secret does not exist.
pub fn seal_for_apply(
    key: &SecretKey,
    state: &State,
    (namespace, name): (&Name, &Name),
    new_id: SecretId,
    value: &[u8],
) -> Result<ApplySecret, SealError> {
    let found = state.secret_named(namespace, name);
    let id = found.map_or(new_id, |secret| secret.id);
    let (sealed_with, sealed) = seal(key, state, id, value)?;
    let is_equal = open(key, state, namespace, name.as_str()).is_ok_and(|current| current == value);
    Ok(ApplySecret {
        id,
        namespace: namespace.clone(),
        name: name.clone(),
        sealed,
        key: sealed_with,
        digest: hex::encode(key.derive(&[b"ring/secret-digest", namespace.as_str().as_bytes(), name.as_str().as_bytes(), value])),
        equal_to: found.filter(|_| is_equal).map(|secret| secret.history.number),
    })
}

/// Returns the current value of a secret by name. The error names the problem and the next step.
pub fn open(key: &SecretKey, state: &State, namespace: &Name, name: &str) -> Result<Vec<u8>, String> {
    open_pinned(key, state, (namespace, &PinnedSecrets::new()), name)
}

/// Returns the value that the instances of a version get.
pub fn open_for(key: &SecretKey, state: &State, version: &Deployment, name: &str) -> Result<Vec<u8>, String> {
    open_pinned(key, state, (&version.spec.namespace, &version.membership.secrets), name)
}

fn open_pinned(
    key: &SecretKey,
    state: &State,
    (namespace, pins): (&Name, &PinnedSecrets),
    name: &str,
) -> Result<Vec<u8>, String> {
    let missing = || {
        format!("secret '{name}' not found in namespace '{namespace}': create it with `ring secret create {name} -n {namespace}`")
    };
    let found = Name::new(name).ok().and_then(|name| state.secret_named(namespace, &name)).ok_or_else(missing)?;
    let (sealed_with, sealed) = found.sealed_for(pins);
    let clear = keyring::open(key, state, sealed_with, &context(found.id), sealed);
    clear.map(|clear| clear.to_vec()).map_err(|error| format!("secret '{name}' in namespace '{namespace}': {error}"))
}

/// Returns the value of a secret for an environment variable. The value must be UTF-8 text without NUL.
pub fn open_variable(key: &SecretKey, state: &State, version: &Deployment, name: &str) -> Result<String, String> {
    let namespace = &version.spec.namespace;
    let text = String::from_utf8(open_for(key, state, version, name)?).ok().filter(|text| !text.contains('\0'));
    text.ok_or_else(|| {
        format!(
            "secret '{name}' in namespace '{namespace}' is not text and cannot be used in a variable: mount it as a file \
             with a volume of type secret"
        )
    })
}
