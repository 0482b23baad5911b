//! The labels that give unchanged deployments new instances below cluster version 6.

use ring_api::client::Client;
use ring_api::model::{Deployment, PutSecret};
use ring_types::Specification;

use crate::commands::apply::loaded::{FullName, LoadedManifest};
use crate::commands::apply::prepare::deployed::Deployed;
use crate::error::CliError;

/// The last change of a used secret. A hash would let readers of the deployment guess the value, and a key rotation changes the
/// version.
const SECRETS_CHANGED: &str = "ring.secrets-changed";
/// How often an apply has repeated a service of a Compose project below cluster version 6.
pub(crate) const REPEATS: &str = "ring.repeats";

/// Takes over the deployed labels, because their absence would be a change.
pub(crate) fn keep_labels(loaded: &mut LoadedManifest, deployed: &Deployed) {
    let mut labels = Vec::new();
    for spec in loaded.specs() {
        let name = FullName::of(spec);
        let Some(current) = deployed.deployment(&name) else { continue };
        let changed = current.labels.get(SECRETS_CHANGED).filter(|_| loaded.secret_names().any(|secret| uses(spec, secret)));
        labels.extend(changed.map(|time| (name.clone(), SECRETS_CHANGED, time.clone())));
        let repeats = repeats(current);
        labels.extend((repeats > 0).then(|| (name, REPEATS, repeats.to_string())));
    }
    for (name, key, value) in labels {
        loaded.set_label(&name, key, &value);
    }
}

pub(crate) fn repeats(deployment: &Deployment) -> u32 {
    deployment.labels.get(REPEATS).and_then(|count| count.parse().ok()).unwrap_or_default()
}

fn uses(spec: &Specification, secret: &FullName) -> bool {
    spec.namespace == secret.namespace && spec.secret_refs().contains(&secret.name.as_str())
}

/// The server keeps the time of a secret that gets the same value again.
pub(crate) async fn write_secrets(client: &Client, loaded: &mut LoadedManifest) -> Result<(), CliError> {
    let mut times = Vec::new();
    for secret in &loaded.local.secrets {
        let request = PutSecret::new(secret.name.namespace.as_str(), secret.name.name.as_str(), secret.value.clone());
        times.push((&secret.name, client.put_secret(&request).await?.object.updated_at));
    }
    let newest = |spec| times.iter().filter(|(name, _)| uses(spec, name)).filter_map(|(_, time)| *time).max();
    let labels: Vec<_> = loaded.specs().filter_map(|spec| Some((FullName::of(spec), newest(spec)?))).collect();
    for (name, time) in labels {
        loaded.set_label(&name, SECRETS_CHANGED, &time.to_string());
    }
    Ok(())
}
