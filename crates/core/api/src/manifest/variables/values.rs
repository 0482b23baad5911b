//! The values of variables.

use std::collections::{BTreeMap, BTreeSet};

use crate::manifest::syntax::truncate;

/// Variables with their values.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Variables {
    pub(super) values: BTreeMap<String, String>,
    /// The variables whose value has lost a part, because it uses a variable without a value.
    pub(crate) incomplete: BTreeSet<String>,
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
        Self { values: pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect(), incomplete: BTreeSet::new() }
    }

    /// The environment of this process. Variables that are not UTF-8 are ignored.
    pub fn from_environment() -> Self {
        Self::from_pairs(std::env::vars_os().filter_map(|(k, v)| Some((k.into_string().ok()?, v.into_string().ok()?))))
    }

    /// Adds the variables of `other`, which have priority.
    #[must_use]
    pub fn overridden_by(mut self, other: Self) -> Self {
        self.incomplete.retain(|name| !other.values.contains_key(name));
        self.incomplete.extend(other.incomplete);
        self.values.extend(other.values);
        self
    }

    /// The value of a variable.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// The problem of each value of an env file that uses a variable without a value, and its solution.
    pub fn incomplete_values(&self) -> impl Iterator<Item = String> {
        self.incomplete.iter().map(|name| incomplete_value(name))
    }
}

/// The unset name is omitted, because it is often a part of a password.
pub(crate) fn incomplete_value(name: &str) -> String {
    format!(
        "the value of {} uses a variable that is not set: set it, write ${{NAME:-}} for an empty value, or keep the $ with \
         single quotes",
        truncate(name)
    )
}
