//! Checks manifests against the security levels of their namespaces.

use ring_api::manifest::{ParsedDeployment, ParsedManifest};
use ring_state::State;
use ring_types::Violation;

use crate::App;
use crate::error::{ApiError, Result};

/// Fails with all fields that the security levels do not allow.
pub(crate) fn check_security_levels(app: &App, manifest: &ParsedManifest, state: &State) -> Result<()> {
    let of_entry = |entry: &ParsedDeployment| -> Vec<Violation> {
        let found = app.security.violations(state, &entry.spec);
        let named =
            |one: Violation| Violation { property_path: format!("deployments.{}.{}", entry.label, one.property_path), ..one };
        found.into_iter().map(named).collect()
    };
    let violations: Vec<_> = manifest.deployments.iter().flat_map(of_entry).collect();
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}
