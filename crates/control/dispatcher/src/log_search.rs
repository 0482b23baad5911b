//! The data that agents need to archive and search the output of instances.

use regex::bytes::RegexBuilder;
use ring_proto::agent::v1::Namespaces;
use ring_state::{Namespace, State};
use sha2::{Digest as _, Sha256};

/// Maximum length of a pattern in bytes.
const MAX_PATTERN: usize = 1024;
/// Maximum size of a compiled pattern in bytes. Agents allow more, so that they accept each pattern that passes this check.
const MAX_COMPILED: usize = 2 << 20;

/// Distinguishes a namespace from a deleted one with the same name. It is a hash, because each agent receives the keys of all
/// namespaces. Agents store it, so the function must not change.
pub fn namespace_key(namespace: &Namespace) -> u64 {
    let digest: [u8; 32] = Sha256::digest(format!("{}/{}", namespace.name, namespace.created_at.0).as_bytes()).into();
    digest[..8].iter().fold(0, |key, byte| (key << 8) | u64::from(*byte))
}

pub(super) fn namespaces(state: &State) -> Namespaces {
    Namespaces { revision: state.revision().0, keys: state.namespaces().map(|namespace| namespace_key(namespace)).collect() }
}

/// Checks the regular expression of a search.
///
/// # Errors
/// The reason why the pattern is invalid or too large.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    if pattern.len() > MAX_PATTERN {
        return Err(format!("the pattern has more than {MAX_PATTERN} bytes"));
    }
    RegexBuilder::new(pattern).size_limit(MAX_COMPILED).build().map(drop).map_err(|error| {
        // The earlier lines of a syntax error repeat the pattern.
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("the pattern is not a valid regular expression: {reason}")
    })
}

#[cfg(test)]
mod tests {
    use ring_types::{Revision, Timestamp};

    use super::*;
    use crate::fixtures::name;

    #[test]
    fn the_key_of_a_namespace_depends_only_on_its_name_and_creation() {
        let shop = Namespace {
            name: name("shop"),
            security: None,
            keeps_host_access: false,
            job_retention: None,
            network: false,
            created_at: Timestamp(1),
            version: Revision(1),
        };
        assert_eq!(namespace_key(&shop), 0xf0ad_2890_b031_40d1);
        assert_eq!(namespace_key(&shop), namespace_key(&Namespace { network: true, version: Revision(2), ..shop.clone() }));
        assert_ne!(namespace_key(&shop), namespace_key(&Namespace { created_at: Timestamp(2), ..shop.clone() }));
    }

    #[test]
    fn invalid_and_huge_patterns_are_rejected() {
        assert_eq!(check_pattern("(?i)request=[0-9a-f]+"), Ok(()));
        assert_eq!(check_pattern("a(").unwrap_err(), "the pattern is not a valid regular expression: unclosed group");
        assert!(check_pattern(&"a".repeat(MAX_PATTERN + 1)).is_err() && check_pattern("(a{1000}){1000}").is_err());
    }
}
