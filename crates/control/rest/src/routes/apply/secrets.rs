//! The values of secrets in an apply.

use ring_api::manifest::{Manifest, SecretValueEntry};
use ring_api::model::AppliedSecret;
use ring_ca::pki::SecretKey;
use ring_ca::secrets::seal_for_apply;
use ring_state::{ApplySecret, Command, Entry, State};
use ring_types::{RequestId, SecretId};

use crate::clock;
use crate::commit::RequestContext;
use crate::error::Result;
use crate::routes::secrets::check_value;

/// Checks and encrypts the values.
pub(super) fn seal(key: &SecretKey, state: &State, request: &RequestContext, manifest: &Manifest) -> Result<Vec<ApplySecret>> {
    let seal = |SecretValueEntry { namespace, name, value }: &SecretValueEntry| {
        check_value(state, (namespace, name), value)?;
        let id = SecretId(request.derive_id(&format!("secret/{namespace}/{name}")).0);
        Ok(seal_for_apply(key, state, (namespace, name), id, value)?)
    };
    manifest.secret_values.iter().map(seal).collect()
}

/// A copy of the state in which the values are current, for the checks of the manifest.
pub(super) fn with_values(state: &State, secrets: &[ApplySecret]) -> State {
    let mut copy = state.clone();
    for ApplySecret { id, namespace, name, sealed, key, .. } in secrets.iter().filter(|one| one.equal_to.is_none()).cloned() {
        let command = Command::PutSecret { id, namespace, name, sealed, key, create: false };
        copy.apply(copy.revision().next(), &Entry { at: clock::now(), request: RequestId::NONE, command });
    }
    copy
}

pub(super) fn results(secrets: &[ApplySecret]) -> Vec<AppliedSecret> {
    let result = |one: &ApplySecret| {
        let mut applied = AppliedSecret::default();
        applied.namespace = one.namespace.to_string();
        applied.name = one.name.to_string();
        applied.changed = one.equal_to.is_none();
        applied
    };
    secrets.iter().map(result).collect()
}
