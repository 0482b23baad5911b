//! The content of the nftables table, and the scripts that create and update it.

use std::collections::{BTreeMap, BTreeSet};

use ring_host_network::nft::deletion;

pub(super) const NAME: &str = "ring";

/// A set or a map.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Set {
    /// The type of the elements. A map has the form `key : value`.
    pub(super) data_type: &'static str,
    pub(super) elements: BTreeSet<String>,
}

impl Set {
    fn keyword(&self) -> &'static str {
        if self.data_type.contains(':') { "map" } else { "set" }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Table {
    /// The script with the chains that no update changes.
    pub(super) hooks: String,
    pub(super) chains: BTreeMap<String, Vec<String>>,
    pub(super) sets: BTreeMap<String, Set>,
}

impl Table {
    pub(super) fn add_rule(&mut self, chain: &str, rule: String) {
        self.chains.entry(chain.to_owned()).or_default().push(rule);
    }

    pub(super) fn add_set<T: ToString>(&mut self, name: &str, data_type: &'static str, elements: impl IntoIterator<Item = T>) {
        self.sets.insert(
            name.to_owned(),
            Set { data_type, elements: elements.into_iter().map(|element| element.to_string()).collect() },
        );
    }

    /// The script that replaces the table, whatever it contains.
    pub(super) fn replacement(&self) -> String {
        let empty = Self::default();
        format!("{}add table ip {NAME}\n{}{}{}", deletion(NAME), self.declarations(&empty), self.hooks, self.contents(&empty))
    }

    /// The script that changes only differing chains and sets. None if the table needs a replacement.
    pub(super) fn changes_since(&self, old: &Self) -> Option<String> {
        (self.hooks == old.hooks).then(|| [self.declarations(old), self.contents(old), self.removals(old)].concat())
    }

    /// Declares each new object before a rule refers to it.
    fn declarations(&self, old: &Self) -> String {
        let chains = only_in(&self.chains, &old.chains).map(|(name, _)| format!("add chain ip {NAME} {name}\n"));
        let sets = only_in(&self.sets, &old.sets);
        chains
            .chain(sets.map(|(name, set)| format!("add {} ip {NAME} {name} {{ type {}; }}\n", set.keyword(), set.data_type)))
            .collect()
    }

    fn contents(&self, old: &Self) -> String {
        let mut lines = Vec::new();
        for (name, rules) in self.chains.iter().filter(|&(name, rules)| old.chains.get(name) != Some(rules)) {
            lines.push(format!("flush chain ip {NAME} {name}\n"));
            lines.extend(rules.iter().map(|rule| format!("add rule ip {NAME} {name} {rule}\n")));
        }
        let empty = BTreeSet::new();
        for (name, set) in &self.sets {
            let before = old.sets.get(name).map_or(&empty, |set| &set.elements);
            for (verb, elements) in [("delete", before.difference(&set.elements)), ("add", set.elements.difference(before))] {
                let elements: Vec<_> = elements.map(String::as_str).collect();
                if !elements.is_empty() {
                    lines.push(format!("{verb} element ip {NAME} {name} {{ {} }}\n", elements.join(", ")));
                }
            }
        }
        lines.concat()
    }

    /// Flushes all removed chains first, because the kernel deletes only objects without references.
    fn removals(&self, old: &Self) -> String {
        let mut lines = Vec::new();
        for verb in ["flush", "delete"] {
            lines.extend(only_in(&old.chains, &self.chains).map(|(name, _)| format!("{verb} chain ip {NAME} {name}\n")));
        }
        lines.extend(only_in(&old.sets, &self.sets).map(|(name, set)| format!("delete {} ip {NAME} {name}\n", set.keyword())));
        lines.concat()
    }
}

fn only_in<'a, T>(these: &'a BTreeMap<String, T>, others: &'a BTreeMap<String, T>) -> impl Iterator<Item = (&'a String, &'a T)> {
    these.iter().filter(move |&(name, _)| !others.contains_key(name))
}
