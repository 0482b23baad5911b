//! Rejects requests after which a route would have an unusable secret, and would answer with 503.

use ring_api::manifest::Manifest;
use ring_ca::pki::SecretKey;
use ring_ca::route_secrets;
use ring_state::State;
use ring_types::{Name, Rule, Violation};

use crate::error::{ApiError, Result};

/// Whether a route of the manifest has `basic_auth` or trusted certificates.
pub(super) fn are_used(manifest: &Manifest) -> bool {
    manifest.deployments.iter().flat_map(|entry| &entry.spec.routes).any(|route| route.required_secrets().next().is_some())
}

/// A missing secret is no violation, because the deployment waits for it.
pub(super) fn check_manifest(key: &SecretKey, manifest: &Manifest, state: &State) -> Result<()> {
    let mut violations = Vec::new();
    for entry in &manifest.deployments {
        for (index, route) in entry.spec.routes.iter().enumerate() {
            if let Some((field, problem)) = route_secrets::problem(key, state, &entry.spec.namespace, route) {
                let path = format!("deployments.{}.routes[{index}].{field}", entry.label);
                violations.push(Violation::new(path, &format!("deployment.routes.{field}"), Rule::Invalid, problem));
            }
        }
    }
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}

/// Checks a new value against the routes that name the secret.
pub(super) fn check_value(state: &State, namespace: &Name, name: &Name, value: &[u8]) -> Result<()> {
    let versions = state.deployments_in(namespace).filter(|version| !version.deleting && !version.has_failed_rollout());
    for route in versions.flat_map(|version| &version.spec.routes) {
        for (_, field) in route.required_secrets().filter(|(secret, _)| *secret == name.as_str()) {
            route_secrets::check_value(field, value).map_err(|problem| {
                let message = format!("route {} uses this secret for {field}, and {problem}", route.key());
                ApiError::violation("value", "secret.value", Rule::Invalid, message)
            })?;
        }
    }
    Ok(())
}
