//! Rules for the fields of `network`.

use crate::network::ALL_NAMESPACES;
use crate::specification::spec_limits::{MAX_ALIASES, MAX_ALLOW_FROM};
use crate::{Name, NetworkMode, Rule, Specification, Violation};

const PATH: &str = "network.allow_from";
const FIELD: &str = "deployment.network.allow_from";

/// Engines also accept `_`, and Compose projects use it.
pub(super) fn is_host_name(name: &str) -> bool {
    let is_label =
        |label: &str| (1..=63).contains(&label.len()) && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    name.len() <= 253 && name.split('.').all(is_label)
}

pub(super) fn names(spec: &Specification, found: &mut Vec<Violation>) {
    let mut fail = |field: &str, rule: Rule, message: String| {
        found.push(Violation::new(format!("network.{field}"), &format!("deployment.network.{field}"), rule, message));
    };
    for (field, is_set) in [("aliases", !spec.aliases.is_empty()), ("resolve", spec.stable_name)] {
        if is_set && spec.network == NetworkMode::Host {
            fail(
                field,
                Rule::Ambiguous,
                format!("an instance with network mode host has no names: remove {field}, or use mode bridge"),
            );
        }
    }
    if spec.round_robin && !spec.stable_name {
        fail("round_robin", Rule::Mismatch, "round_robin changes a stable name: add resolve: stable, or remove it".to_owned());
    }
    if spec.aliases.len() > MAX_ALIASES {
        fail("aliases", Rule::TooMany, format!("aliases has {} entries: write at most {MAX_ALIASES}", spec.aliases.len()));
    }
    if let Some(alias) = spec.aliases.iter().find(|alias| !is_host_name(alias)) {
        let alias: String = alias.escape_debug().take(100).collect();
        fail(
            "aliases",
            Rule::Invalid,
            format!("'{alias}' is not a host name: write parts of at most 63 letters, digits, '-' and '_'"),
        );
    }
}

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let count = spec.allow_from.len();
    if count > 0 && spec.network == NetworkMode::Host {
        let message = "network mode host does not use the cluster network: remove allow_from, or use mode bridge";
        found.push(Violation::new(PATH, FIELD, Rule::Ambiguous, message));
    }
    if count > MAX_ALLOW_FROM {
        let message = format!("allow_from has {count} entries: list at most {MAX_ALLOW_FROM} namespaces, or '*' for all");
        found.push(Violation::new(PATH, FIELD, Rule::TooMany, message));
        return;
    }
    for (i, entry) in spec.allow_from.iter().enumerate().filter(|(_, entry)| *entry != ALL_NAMESPACES) {
        if let Err(error) = Name::new(entry) {
            let message = format!("the name {error}: write the name of a namespace, or '*' for all");
            found.push(Violation::new(format!("{PATH}[{i}]"), FIELD, Rule::Invalid, message));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, RuntimeKind, check};

    #[test]
    fn the_number_of_entries_is_limited() {
        let name = Name::new("web").unwrap();
        let mut spec = Specification::new(name.clone(), name, Kind::Worker, RuntimeKind::Docker, "web:1");
        spec.allow_from = (0..100).map(|i| format!("n{i}")).collect();
        assert!(check(&spec).is_empty());
        spec.allow_from.push("*".to_owned());
        assert_eq!(check(&spec)[0].code, "deployment.network.allow_from.too_many");
    }
}
