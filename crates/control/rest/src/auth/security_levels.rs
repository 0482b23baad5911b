//! Checks specifications against the security levels of their namespaces.

use ring_state::State;
use ring_types::{Specification, Violation};

use crate::App;
use crate::error::{ApiError, Result};

/// Fails with all fields that the security levels do not allow. Each specification has its label in the manifest.
pub(crate) fn check_security_levels<'a>(
    app: &App,
    labelled: impl Iterator<Item = (&'a str, &'a Specification)>,
    state: &State,
) -> Result<()> {
    let of_entry = |(label, spec): (&str, &Specification)| -> Vec<Violation> {
        let named = |one: Violation| Violation { property_path: format!("deployments.{label}.{}", one.property_path), ..one };
        app.security.violations(state, spec).into_iter().map(named).collect()
    };
    let violations: Vec<_> = labelled.flat_map(of_entry).collect();
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}
