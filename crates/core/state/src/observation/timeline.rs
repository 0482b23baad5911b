//! The timeline: what has happened to workloads and nodes, and what users have done. Its entries belong to names, not to versions.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ring_types::{Name, Revision, TimelineKind, Timestamp};

use crate::{EventLevel, State, Subject, limits};

/// One event, or several equal ones in a short time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineEntry {
    pub id: u64,
    pub subject: Subject,
    pub kind: TimelineKind,
    pub level: EventLevel,
    pub message: String,
    /// The node of the last repetition.
    pub node: Option<Name>,
    pub count: u32,
    pub at: Timestamp,
    pub last_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TimelineIndex {
    pub(crate) by_subject: OrdMap<Subject, OrdSet<u64>>,
    pub(crate) by_size: OrdSet<(usize, Subject)>,
    pub(crate) by_time: OrdSet<(Timestamp, u64)>,
}

impl TimelineIndex {
    fn edit_subject(&mut self, subject: &Subject, edit: impl FnOnce(&mut OrdSet<u64>)) {
        let mut ids = self.by_subject.remove(subject).unwrap_or_default();
        self.by_size.remove(&(ids.len(), subject.clone()));
        edit(&mut ids);
        if !ids.is_empty() {
            self.by_size.insert((ids.len(), subject.clone()));
            self.by_subject.insert(subject.clone(), ids);
        }
    }
}

impl State {
    /// The entries whose last repetition is not before `since`, ordered by that time.
    pub fn timeline_since(&self, since: Timestamp) -> impl DoubleEndedIterator<Item = &Arc<TimelineEntry>> {
        self.timeline_index.by_time.range((since, 0)..).filter_map(|(_, id)| self.timeline.get(id))
    }

    /// The entries of a subject, the newest first.
    pub fn timeline_of<'a>(&'a self, subject: &Subject) -> impl Iterator<Item = &'a Arc<TimelineEntry>> + use<'a> {
        let ids = self.timeline_index.by_subject.get(subject);
        ids.into_iter().flat_map(|ids| ids.iter().rev()).filter_map(|id| self.timeline.get(id))
    }

    pub(crate) fn index_timeline(&mut self, old: Option<&TimelineEntry>, new: &TimelineEntry) {
        let index = &mut self.timeline_index;
        match old {
            Some(old) => drop(index.by_time.remove(&(old.last_at, old.id))),
            None => index.edit_subject(&new.subject, |ids| ids.extend([new.id])),
        }
        index.by_time.insert((new.last_at, new.id));
    }

    pub(crate) fn unindex_timeline(&mut self, old: &TimelineEntry) {
        let index = &mut self.timeline_index;
        index.by_time.remove(&(old.last_at, old.id));
        index.edit_subject(&old.subject, |ids| {
            ids.remove(&old.id);
        });
    }
}

pub(crate) fn shorten(mut text: String) -> String {
    if text.len() > limits::TIMELINE_MESSAGE_BYTES {
        text.truncate(text.floor_char_boundary(limits::TIMELINE_MESSAGE_BYTES));
        text.push('…');
    }
    text.shrink_to_fit();
    text
}
