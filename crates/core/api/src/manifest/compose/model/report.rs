//! Collects errors and warnings, and merges those that several services have.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::item::Item;
use crate::manifest::compose::project::Finding;
use crate::manifest::syntax::{MAX_MISTAKES, truncate};

/// Maximum number of names in one message. The others are only counted.
const MAX_NAMES: usize = 8;

/// The subject of a finding, with the most important one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    Error,
    Data,
    Value,
    Security,
    Behaviour,
    Tuning,
}

#[derive(Default)]
pub(crate) struct Report(RefCell<BTreeMap<(Rank, String), Group>>);

/// The occurrences of one reason.
#[derive(Default)]
struct Group {
    places: Vec<Item>,
    names: BTreeSet<String>,
    has_unset_variable: bool,
}

impl Report {
    pub(crate) fn reject(&self, place: &Item, reason: impl Into<String>) {
        self.warn(Rank::Error, place, reason);
    }

    pub(crate) fn warn(&self, rank: Rank, place: &Item, reason: impl Into<String>) {
        self.0.borrow_mut().entry((rank, reason.into())).or_default().places.push(place.with(Item::default()));
    }

    /// The names of all calls with the same reason replace the `{}` in it.
    pub(crate) fn warn_about(&self, rank: Rank, place: &Item, name: &str, reason: &str) {
        self.warn(rank, place, reason);
        self.0.borrow_mut().entry((rank, reason.to_owned())).or_default().names.insert(truncate(name));
    }

    pub(crate) fn unset_variable(&self, place: &Item, name: &str) {
        let reason = "variables without a value are empty, as in Compose: set {} in .env or in the environment";
        self.warn_about_unset(place, name, reason);
    }

    /// Warns about a variable of an env file. The unset name is omitted, because it is often a part of a password.
    pub(crate) fn incomplete_value(&self, place: &Item, name: &str) {
        let reason = "an env file uses a variable without a value in {}: set it, or keep the $ with single quotes";
        self.warn_about_unset(place, name, reason);
    }

    fn warn_about_unset(&self, place: &Item, name: &str, reason: &str) {
        self.warn_about(Rank::Value, place, name, reason);
        self.0.borrow_mut().entry((Rank::Value, reason.to_owned())).or_default().has_unset_variable = true;
    }

    /// Takes the errors and the warnings.
    pub(crate) fn finish(&self) -> (Vec<Finding>, Vec<Finding>) {
        let mut all: Vec<_> = self
            .0
            .take()
            .into_iter()
            .map(|((rank, reason), group)| {
                (rank, Finding { has_unset_variable: group.has_unset_variable, ..group.finding(reason) })
            })
            .collect();
        all.sort_by_cached_key(|(rank, finding)| (*rank, finding.file.clone(), finding.line));
        let warnings = all.split_off(all.partition_point(|(rank, _)| *rank == Rank::Error));
        let first = |all: Vec<(Rank, Finding)>| all.into_iter().take(MAX_MISTAKES).map(|(_, finding)| finding).collect();
        (first(all), first(warnings))
    }
}

impl Group {
    fn finding(&self, reason: String) -> Finding {
        let reason = if self.names.is_empty() { reason } else { reason.replace("{}", &list(self.names.iter(), ", ")) };
        let first = &self.places[0];
        if self.places.iter().all(|place| place.keys() == first.keys()) {
            return first.finding(reason);
        }
        // Section, object and key are sufficient to find the other places.
        let level = |depth: usize| {
            let keys: BTreeSet<_> = self.places.iter().map(|place| place.keys().get(depth)).collect::<Option<_>>()?;
            let text = list(keys.iter().copied(), ",");
            Some(if keys.len() > 1 { format!("{{{text}}}") } else { text })
        };
        Finding { path: (0..3).map_while(level).collect::<Vec<_>>().join("."), ..first.finding(reason) }
    }
}

fn list<'a>(mut names: impl Iterator<Item = &'a String>, separator: &str) -> String {
    let shown = names.by_ref().take(MAX_NAMES).map(String::as_str).collect::<Vec<_>>().join(separator);
    match names.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
