//! Sends the values of the secrets of a manifest: inside the apply, or before it if they are too large for one request.

use std::collections::{BTreeMap, BTreeSet};

use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::SecretValueEntry;
use ring_api::model::{Deployment, PutSecret};
use ring_types::{Specification, Timestamp};

use super::deployed::current;
use crate::commands::apply::loaded::{FullName, LoadedManifest, LocalSecret};
use crate::commands::apply::release;
use crate::error::CliError;
use crate::output::print_warning;

/// The time of the last change of each secret.
type ChangeTimes = BTreeMap<FullName, Timestamp>;

/// Adds the secrets to the manifest, or stores them at once.
pub(crate) async fn add(client: &Client, loaded: &mut LoadedManifest, options: &ApplyOptions) -> Result<(), CliError> {
    if loaded.local.secrets.is_empty() {
        return Ok(());
    }
    loaded.manifest.secret_values = loaded.local.secrets.iter().map(entry).collect();
    if loaded.manifest.to_json().to_string().len() <= ring_api::MAX_BODY {
        return Ok(());
    }
    loaded.manifest.secret_values.clear();
    // The cluster can have changed during the builds, and a rejected manifest must change no secret.
    release::plan(client, loaded, options).await?;
    print_warning("the secrets do not fit into the request, so they take effect at once, and no rollback restores them");
    let times = store(client, &loaded.local.secrets).await?;
    let mut outdated = Vec::new();
    for namespace in times.keys().map(|secret| &secret.namespace).collect::<BTreeSet<_>>() {
        let deployed = current(client, namespace).await?;
        let users = loaded.specs().filter(|spec| deployed.iter().any(|one| has_earlier_value(one, spec, &times)));
        outdated.extend(users.map(FullName::of));
    }
    loaded.repeat(&outdated);
    Ok(())
}

fn entry(secret: &LocalSecret) -> SecretValueEntry {
    SecretValueEntry { namespace: secret.name.namespace.clone(), name: secret.name.name.clone(), value: secret.value.clone() }
}

/// The server keeps the time of a secret that gets the same value again.
async fn store(client: &Client, secrets: &[LocalSecret]) -> Result<ChangeTimes, CliError> {
    let mut times = ChangeTimes::new();
    for LocalSecret { name, value } in secrets {
        let request = PutSecret::new(name.namespace.as_str(), name.name.as_str(), value.clone());
        let stored = client.put_secret(&request).await?.object;
        times.extend(stored.updated_at.map(|time| (name.clone(), time)));
    }
    Ok(times)
}

/// Whether `deployed` is the version of `spec`, and older than one of its secrets. A comparison of the times also finds the change
/// of an apply that was interrupted after it had stored the secret.
fn has_earlier_value(deployed: &Deployment, spec: &Specification, times: &ChangeTimes) -> bool {
    if !FullName::of(spec).is(&deployed.namespace, &deployed.name) {
        return false;
    }
    let used = spec.secret_refs();
    let mut later = times.iter().filter(|(_, time)| **time > deployed.created_at);
    later.any(|(secret, _)| secret.namespace == spec.namespace && used.contains(&secret.name.as_str()))
}
