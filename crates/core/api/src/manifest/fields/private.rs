//! The field `private` of a deployment.

use ring_types::{Rule, Specification};

use crate::manifest::syntax::{Node, Value};
use crate::manifest::table::{FieldPath, Reader};

const FIELDS: [&str; 5] = ["environment", "command", "entrypoint", "health_checks", "backup"];

pub(super) fn has_private_command(deployment: &Node) -> bool {
    let Some(Value::List(names)) = deployment.get("private").map(|node| &node.value) else { return false };
    names.iter().any(|name| matches!(&name.value, Value::Text(name) if !name.starts_with("environment")))
}

/// Sorts the names, and refuses a mistyped one, which would hide nothing.
pub(super) fn check(reader: &mut Reader, spec: &mut Specification, deployment: &Node, at: &FieldPath) {
    spec.mark_private([]);
    // An invalid field has lost its value, and has its own error.
    if spec.private.is_empty() || !reader.violations.is_empty() {
        return;
    }
    let places = spec.places_with(|_, _| true);
    let is_variable = |name: &str| name.strip_prefix("environment.").is_some_and(|name| spec.environment.contains_key(name));
    let is_known = |name: &&String| FIELDS.contains(&name.as_str()) || places.contains(name) || is_variable(name);
    if let Some(name) = spec.private.iter().find(|name| !is_known(name)) {
        let message =
            format!("the deployment has no '{name}': write environment.NAME, command[INDEX], or one of {}", FIELDS.join(", "));
        reader.fail(&at.field("private"), deployment.get("private").map_or(0, |node| node.line), Rule::Invalid, message);
    }
}
