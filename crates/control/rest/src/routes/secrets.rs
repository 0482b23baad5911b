//! Requests for secrets. The API never returns their values.

use ring_api::MAX_SECRET;
use ring_api::model::{self, PutSecret};
use ring_api::query;
use ring_ca::{ids, secrets};
use ring_state::{AuditObject, Command, Secret, State};
use ring_store::Committed;
use ring_types::{Consequence, ConsequenceKind, Name, Rule, SecretId};

use super::resource::{Change, Served};
use super::resource_openapi::Descriptions;
use super::route_secrets;
use crate::audit;
use crate::error::{ApiError, Result};

impl Served for model::Secret {
    type Row = Secret;

    const DESCRIPTIONS: Descriptions = Descriptions {
        list: "Lists the visible secrets, without their values.",
        get: "One secret, without its value.",
        get_flags: &[],
        create: "Creates a secret or replaces its value. An equal value changes nothing.",
        create_errors: &[],
        delete: "Deletes a secret. A secret that a deployment uses needs `force=true`.",
        delete_flags: &["force"],
        delete_errors: &[409],
    };
    const CREATE_VERB: &'static str = "put";

    fn view(_: &State, secret: &Secret) -> Self {
        Self {
            id: secret.id,
            namespace: secret.namespace.to_string(),
            name: secret.name.to_string(),
            created_at: Some(secret.created_at),
            updated_at: Some(secret.updated_at),
            version: secret.version.0,
            manual: secret.history.is_rotated,
        }
    }

    async fn create(change: &Change, namespace: Name, name: Name, body: PutSecret) -> Result<Committed> {
        let value = body.bytes().map_err(|message| ApiError::violation("value", "secret.value", Rule::Invalid, message))?;
        check_value(&change.state, (&namespace, &name), &value)?;
        if let Some(done) = keep_equal(change, &namespace, &name, &value).await? {
            return Ok(done);
        }
        let known = change.state.secret_named(&namespace, &name);
        change.request.check(&change.state, known.and_then(|old| emptied(old, &value)).as_slice())?;
        // The encryption authenticates the id, so a new value needs the id of the existing secret.
        let id = known.map_or_else(|| SecretId(ids::derive(change.request.0, "secret")), |secret| secret.id);
        let build = |state: &State| {
            let (key, sealed) = secrets::seal(&change.app.secret, state, id, &value)?;
            Ok(Command::PutSecret { id, namespace: namespace.clone(), name: name.clone(), sealed, key, create: false })
        };
        change.app.commit_sealed(&change.request, &change.state, build).await
    }

    async fn delete(change: &Change, id: SecretId, query: &str) -> Result<Committed> {
        change.commit(Command::DeleteSecret { id, force: query::flag(query, "force")? }).await
    }
}

/// A blank value is what a missing variable or file of a script leaves.
pub(super) fn emptied(old: &ring_state::Secret, value: &[u8]) -> Option<Consequence> {
    let name = format!("{}/{}", old.namespace, old.name);
    let describe =
        || Consequence::new(ConsequenceKind::ValueEmptied, name, "the secret would become empty", "fill its file or variable");
    value.trim_ascii().is_empty().then(describe)
}

pub(super) fn check_value(state: &State, (namespace, name): (&Name, &Name), value: &[u8]) -> Result<()> {
    if value.len() > MAX_SECRET {
        let message = format!("the value has {} bytes, at most {MAX_SECRET} are allowed", value.len());
        return Err(ApiError::violation("value", "secret.value", Rule::TooLarge, format!("secret '{name}': {message}")));
    }
    route_secrets::check_value(state, namespace, name, value)
}

/// Records a request whose value is already stored. Clients update deployments when `updated_at` changes, so that time stays.
async fn keep_equal(change: &Change, namespace: &Name, name: &Name, value: &[u8]) -> Result<Option<Committed>> {
    if change.state.secret_named(namespace, name).is_none() {
        return Ok(None);
    }
    // The local copy can have an older value.
    let state = change.app.store.read().await?;
    let is_equal = secrets::open(&change.app.secret, &state, namespace, name.as_str()).is_ok_and(|stored| stored == value);
    let Some(secret) = state.secret_named(namespace, name).filter(|_| is_equal) else { return Ok(None) };
    let object =
        AuditObject { kind: "secret".into(), name: name.to_string(), id: secret.id.to_string(), outcome: "unchanged".into() };
    let records = vec![audit::allowed_record(&change.request.1, Some(namespace), Some(object))];
    Ok(Some(change.app.store.propose(change.request.0, Command::RecordAudit { records }).await?))
}
