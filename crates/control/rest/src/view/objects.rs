//! Namespaces and binary contents in the form of the API.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_api::model;
use ring_state::{Namespace, State};
use ring_types::Name;

/// Number of objects in each namespace, counted once for a complete list.
#[derive(Default)]
pub(crate) struct NamespaceCounts<'a>(BTreeMap<&'a Name, Counts>);

#[derive(Clone, Copy, Default)]
struct Counts {
    deployments: u32,
    secrets: u32,
    configs: u32,
    volumes: u32,
}

impl<'a> NamespaceCounts<'a> {
    pub(crate) fn new(state: &'a State) -> Self {
        let mut counts: BTreeMap<&Name, Counts> = BTreeMap::new();
        for deployment in state.deployments().filter(|d| !d.deleting) {
            counts.entry(&deployment.spec.namespace).or_default().deployments += 1;
        }
        state.secrets().for_each(|s| counts.entry(&s.namespace).or_default().secrets += 1);
        state.configs().for_each(|c| counts.entry(&c.namespace).or_default().configs += 1);
        state.volumes().for_each(|v| counts.entry(&v.namespace).or_default().volumes += 1);
        Self(counts)
    }
}

pub(crate) fn namespace(contents: &NamespaceCounts<'_>, namespace: &Namespace) -> model::Namespace {
    let Counts { deployments, secrets, configs, volumes } = contents.0.get(&namespace.name).copied().unwrap_or_default();
    model::Namespace {
        name: namespace.name.to_string(),
        created_at: Some(namespace.created_at),
        deployments,
        secrets,
        configs,
        volumes,
        security: namespace.security,
        effective_security: None,
        version: namespace.version.0,
    }
}

/// Binary contents as Base64, because JSON has no binary values.
pub(crate) fn base64(contents: &BTreeMap<String, Vec<u8>>) -> BTreeMap<String, String> {
    contents.iter().map(|(key, bytes)| (key.clone(), STANDARD.encode(bytes))).collect()
}
