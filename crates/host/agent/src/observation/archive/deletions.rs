//! Remembers the times of the files that the limits of the archive have deleted, so that a search can report them.

use std::collections::BTreeSet;

use ring_proto::agent::v1::LogSelection;
use ring_types::{DeploymentId, Name, Timestamp};
use serde::{Deserialize, Serialize};

use super::Origin;
use super::file::Header;

/// Above this number of notes, the oldest ones lose their deployment and are merged for each namespace.
const MAX_NOTES: usize = 1000;
/// Number of the newest versions or runs of a note that a search can select by their ids or own names.
const MAX_VERSIONS: usize = 16;
/// Number of deployments that one message names.
const MAX_NAMES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cause {
    Age,
    Size,
    DiskPressure,
}

impl Cause {
    const ALL: [Self; 3] = [Self::Age, Self::Size, Self::DiskPressure];

    const fn reason(self) -> &'static str {
        match self {
            Self::Age => "it was older than server.logs.keep",
            Self::Size => "the archive reached server.logs.max_size or its number of files",
            Self::DiskPressure => "the disk was nearly full",
        }
    }
}

/// The files of one deployment or schedule that one cause has deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Note {
    /// The origin of one of the files. It identifies the namespace.
    origin: Origin,
    /// None: any deployment of the namespace.
    name: Option<Name>,
    versions: BTreeSet<(DeploymentId, Name)>,
    cause: Cause,
    first: Timestamp,
    last: Timestamp,
}

impl Note {
    fn is_in(&self, selection: &LogSelection) -> bool {
        let is_named = |text: &String| {
            let id = text.parse::<DeploymentId>().ok();
            self.name.as_ref().is_none_or(|name| name.as_str() == text)
                || self.versions.iter().any(|(version, name)| Some(*version) == id || name.as_str() == text)
        };
        self.origin.is_in_namespace(selection) && (selection.deployments.is_empty() || selection.deployments.iter().any(is_named))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Deletions(Vec<Note>);

impl Deletions {
    pub(super) fn add(&mut self, header: &Header, cause: Cause) {
        let origin = header.origin.clone();
        let name = Some(origin.schedule.as_ref().unwrap_or(&origin.name).clone());
        let versions = BTreeSet::from([(origin.deployment, origin.name.clone())]);
        self.merge(Note { origin, name, versions, cause, first: header.first, last: header.last });
        while self.0.len() > MAX_NOTES
            && let Some(oldest) = self.0.iter().position(|note| note.name.is_some())
        {
            let note = self.0.remove(oldest);
            self.merge(Note { name: None, versions: BTreeSet::new(), ..note });
        }
    }

    /// The changed note becomes the last one.
    fn merge(&mut self, mut note: Note) {
        let is_same = |other: &Note| {
            (other.origin.namespace_key, other.cause, &other.name) == (note.origin.namespace_key, note.cause, &note.name)
        };
        if let Some(index) = self.0.iter().rposition(is_same) {
            let earlier = self.0.remove(index);
            (note.first, note.last) = (note.first.min(earlier.first), note.last.max(earlier.last));
            note.versions.extend(earlier.versions);
        }
        while note.versions.len() > MAX_VERSIONS {
            note.versions.pop_first();
        }
        self.0.push(note);
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&Origin) -> bool) {
        self.0.retain(|note| keep(&note.origin));
    }

    /// One message for each cause that has deleted selected output in a time for which `overlaps` is true.
    pub(super) fn describe(&self, selection: &LogSelection, overlaps: impl Fn(Timestamp, Timestamp) -> bool) -> Vec<String> {
        let selected: Vec<_> = self.0.iter().filter(|note| note.is_in(selection) && overlaps(note.first, note.last)).collect();
        let describe = |cause: Cause| {
            let notes = || selected.iter().filter(|note| note.cause == cause);
            let (first, last) = (notes().map(|note| note.first).min()?, notes().map(|note| note.last).max()?);
            let names: Option<BTreeSet<_>> = notes().map(|note| note.name.as_ref().map(|name| format!("'{name}'"))).collect();
            let names = names.filter(|names| names.len() <= MAX_NAMES);
            let owner = names.map_or_else(|| "several deployments".to_owned(), |names| Vec::from_iter(names).join(", "));
            Some(format!("archived output of {owner} between {first} and {last} was deleted, because {}", cause.reason()))
        };
        Cause::ALL.into_iter().filter_map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::archive::tests::{id, origin, shop};

    fn header(deployment: &str, time: i64) -> Header {
        let (at, origin) = (Timestamp(time), origin(deployment));
        Header {
            instance: id(1),
            origin,
            first: at,
            last: at,
            archived_at: at,
            blocks: 0,
            truncated: false,
            problem: None,
            held: false,
        }
    }

    fn about(deletions: &Deletions, deployment: &str) -> Vec<String> {
        deletions.describe(&LogSelection { deployments: vec![deployment.to_owned()], ..shop() }, |_, _| true)
    }

    #[test]
    fn a_search_gets_one_message_for_each_cause_of_its_deployments() {
        let mut deletions = Deletions::default();
        deletions.add(&header("web", 1000), Cause::Age);
        deletions.add(&header("web", 2000), Cause::Age);
        deletions.add(&header("api", 3000), Cause::Size);
        let range = format!("between {} and {}", Timestamp(1000), Timestamp(2000));
        let expected = format!("archived output of 'web' {range} was deleted, because it was older than server.logs.keep");
        assert_eq!(about(&deletions, "web"), [expected]);
        assert_eq!(about(&deletions, &origin("web").deployment.to_string()).len(), 2);
        assert!(about(&deletions, "other").is_empty());
        assert!(deletions.describe(&LogSelection { namespace_key: 8, ..shop() }, |_, _| true).is_empty());
    }

    #[test]
    fn notes_above_the_limit_lose_their_names_but_not_their_times() {
        let mut deletions = Deletions::default();
        for number in 0..1100 {
            deletions.add(&header(&format!("job-{number}"), number), Cause::Age);
        }
        assert_eq!(deletions.0.len(), MAX_NOTES);
        let start = format!("archived output of several deployments between {}", Timestamp(0));
        assert!(about(&deletions, "job-0")[0].starts_with(&start));
    }
}
