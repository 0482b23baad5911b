//! The values of variables.

use std::collections::BTreeMap;

/// Variables with their values.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables {
    pub(super) values: BTreeMap<String, String>,
    /// Variables of an env file without a value, and the reason: another variable has no value.
    pub(super) unset: BTreeMap<String, String>,
}

impl std::fmt::Debug for Variables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Do not print the values: they can be secrets.
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl Variables {
    /// Creates variables from names and values.
    pub fn from_pairs<K: Into<String>, V: Into<String>>(pairs: impl IntoIterator<Item = (K, V)>) -> Self {
        Self { values: pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect(), unset: BTreeMap::new() }
    }

    /// The environment of this process. Variables that are not UTF-8 are ignored.
    pub fn from_environment() -> Self {
        Self::from_pairs(std::env::vars_os().filter_map(|(k, v)| Some((k.into_string().ok()?, v.into_string().ok()?))))
    }

    /// Adds the variables of `other`, which have priority.
    #[must_use]
    pub fn overridden_by(mut self, other: Self) -> Self {
        self.values.extend(other.values);
        self
    }

    /// The value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Why a variable of an env file has no value. Empty if the reason is unknown.
    pub(crate) fn unset_reason(&self, name: &str) -> &str {
        self.unset.get(name).map_or("", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_wins() {
        let file = Variables::from_pairs([("A", "file"), ("B", "file")]);
        let all = file.overridden_by(Variables::from_pairs([("A", "env")]));
        assert_eq!((all.get("A"), all.get("B")), (Some("env"), Some("file")));
        let environment = Variables::from_pairs([("A", "env")]);
        let all = environment.with_env_file("A=file\nB=${A}\n").unwrap();
        assert_eq!((all.get("A"), all.get("B")), (Some("env"), Some("env")));
    }

    #[test]
    fn a_value_that_needs_a_missing_variable_is_missing_too() {
        let all = Variables::from_env_file("A=x${GONE}\nB=${A:-y}\nC=1\nC=${GONE}\n").unwrap();
        assert_eq!((all.get("A"), all.get("B"), all.get("C")), (None, Some("y"), None));
        assert_eq!(all.unset_reason("A"), "line 1 of the env file is incomplete: variable 'GONE' is not set");
    }
}
