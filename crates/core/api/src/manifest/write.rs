//! Converts manifests and specifications to JSON.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring_types::{ReleasePolicy, Specification};
use serde_json::{Value as Json, json};

use super::entries::{ConfigEntry, DeploymentEntry, Manifest, SecretValueEntry};
use super::fields::DeploymentFields;
use super::table::{ToJson, present};
use crate::model::DeploymentOptions;

/// A specification as one deployment of a manifest. Reading the result gives the same specification.
///
/// A specification has no registry password: a caller has to add `config.password` beside `config.username`.
pub fn to_manifest(spec: &Specification) -> Json {
    DeploymentFields::from(spec).to_json()
}

impl Manifest {
    /// The body of the request that applies the manifest. It contains registry passwords and the values of secrets.
    ///
    /// Reading it gives the same manifest, except for the order of the entries and the warnings about ignored fields.
    pub fn to_json(&self) -> Json {
        let Self { release, namespaces, configs, secret_values, deployments } = self;
        let mut body = present([
            ("release", release.as_ref().map_or_default(release_to_manifest)),
            ("namespaces", namespaces.iter().map(|entry| (&entry.label, json!({ "name": entry.name }))).collect()),
            ("configs", configs.iter().map(|entry| (&entry.label, config_json(entry))).collect()),
            ("secret_values", secret_values.iter().map(secret_json).collect()),
        ]);
        // Without any of its maps, an empty manifest would be invalid.
        body["deployments"] = deployments.iter().map(|entry| (&entry.label, entry.to_json())).collect();
        body
    }
}

impl DeploymentEntry {
    /// The deployment as a manifest has it, with its registry password.
    pub fn to_json(&self) -> Json {
        let mut fields = to_manifest(&self.spec);
        if let Some(password) = &self.registry_password {
            fields["config"]["password"] = password.as_str().into();
        }
        fields
    }
}

/// The field `release` of a manifest.
pub fn release_to_manifest(ReleasePolicy { name, on_failure, watch }: &ReleasePolicy) -> Json {
    present([("name", json!(name)), ("on_failure", json!(on_failure)), ("watch", watch.to_json())])
}

fn config_json(ConfigEntry { label: _, namespace, name, data, binary, labels, private }: &ConfigEntry) -> Json {
    let binary: BTreeMap<_, _> = binary.iter().map(|(key, bytes)| (key, STANDARD.encode(bytes))).collect();
    let mut fields = present([
        ("namespace", json!(namespace)),
        ("name", json!(name)),
        ("binary", json!(binary)),
        ("labels", json!(labels)),
        ("private", json!(private)),
    ]);
    // A config without contents needs the empty map.
    fields["data"] = json!(data);
    fields
}

fn secret_json(SecretValueEntry { namespace, name, value }: &SecretValueEntry) -> (String, String) {
    (format!("{namespace}/{name}"), STANDARD.encode(value))
}

impl From<&Specification> for DeploymentOptions {
    fn from(spec: &Specification) -> Self {
        let routes = spec.routes.clone();
        // The check keeps lists of thousands of plain deployments fast.
        if spec.schedule.is_none() && spec.parallel.is_none() && spec.concurrency.is_none() && spec.container.is_none() {
            return Self { routes, ..Self::default() };
        }
        // The type ignores the other fields. The round-trip test shows that it reads all values of its own.
        let mut manifest = to_manifest(spec);
        manifest["routes"] = Json::Array(Vec::new());
        Self { routes, ..serde_json::from_value(manifest).unwrap_or_default() }
    }
}
