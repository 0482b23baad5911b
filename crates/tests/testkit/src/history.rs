//! Checks histories of an API whose replies contain the log index.
//!
//! A write returns its own index, and a read returns the index of the state that it reflects. So the order of the operations is
//! known, and histories of any length can be checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The value that a read returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadValue {
    /// The value of the key.
    pub value: u64,
    /// The index of the write, if the reply contains it.
    pub version: Option<u64>,
}

/// An operation with its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationKind {
    /// A write or delete.
    Write {
        /// The new value. None for a delete.
        value: Option<u64>,
        /// The index of the write. None if the result is unknown.
        revision: Option<u64>,
    },
    Read {
        /// The index of the state that the read reflects.
        revision: u64,
        /// The value, if the key existed.
        found: Option<ReadValue>,
        /// The read used the own state of the control node. This state can be old, but it must have existed.
        stale: bool,
    },
}

/// An operation of a client. All clients use the same clock.
#[derive(Clone, Debug)]
pub struct Event {
    /// The number of the client, for error messages.
    pub client: usize,
    /// The key of the operation.
    pub key: String,
    /// The time of the request.
    pub call: u64,
    /// The time of the response.
    pub answer: Option<u64>,
    pub deed: OperationKind,
}

/// The numbers of checked operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckedOperations {
    /// Acknowledged writes.
    pub writes: usize,
    /// Writes with an unknown result.
    pub unknown: usize,
    /// Reads of the current state.
    pub reads: usize,
    /// Reads of the own state of a control node.
    pub stale: usize,
}

/// A write to a key.
#[derive(Clone, Copy, Debug)]
struct WriteRecord {
    value: Option<u64>,
    call: u64,
}

/// The writes to one key: acknowledged ones by index, and those with an unknown result.
#[derive(Debug, Default)]
struct KeyWrites {
    known: BTreeMap<u64, WriteRecord>,
    unknown: Vec<WriteRecord>,
}

/// Checks a history.
///
/// # Errors
/// Returns one line for each lost write, wrong order, and value that no client wrote.
pub fn check_history(events: &[Event]) -> Result<CheckedOperations, String> {
    let mut wrong = String::new();
    let mut judged = CheckedOperations::default();
    let keys = keys(events, &mut judged, &mut wrong);
    check_order(events, &mut wrong);
    for event in events {
        let OperationKind::Read { revision, found, stale } = event.deed else { continue };
        *if stale { &mut judged.stale } else { &mut judged.reads } += 1;
        let explained = keys.get(event.key.as_str()).map_or(found.is_none(), |key| key.explains(event, revision, found));
        if !explained {
            let key = keys.get(event.key.as_str());
            let (near, wrote) = (key.map(|key| key.last_write(revision)), key.map(|key| key.writes_of(found)));
            let _ =
                writeln!(wrong, "no write explains {event:?}: last write is {near:?}, writes of the returned value {wrote:?}");
        }
    }
    if wrong.is_empty() { Ok(judged) } else { Err(wrong) }
}

fn keys<'a>(events: &'a [Event], judged: &mut CheckedOperations, wrong: &mut String) -> BTreeMap<&'a str, KeyWrites> {
    let mut keys: BTreeMap<&str, KeyWrites> = BTreeMap::new();
    let mut taken = BTreeSet::new();
    for event in events {
        let OperationKind::Write { value, revision } = event.deed else { continue };
        let (key, written) = (keys.entry(&event.key).or_default(), WriteRecord { value, call: event.call });
        if let Some(revision) = revision {
            judged.writes += 1;
            key.known.insert(revision, written);
            if !taken.insert(revision) {
                let _ = writeln!(wrong, "{event:?}: another write has the same index");
            }
        } else {
            judged.unknown += 1;
            key.unknown.push(written);
        }
    }
    keys
}

/// Checks that a request after a response has a later index. Reads can have the same index.
fn check_order(events: &[Event], wrong: &mut String) {
    let mut answered: Vec<(u64, u64, &Event)> = Vec::new();
    let mut sent: Vec<(u64, u64, u64, &Event)> = Vec::new();
    for event in events {
        let (revision, least) = match event.deed {
            OperationKind::Write { revision: Some(revision), .. } => (revision, 1),
            OperationKind::Read { revision, stale: false, .. } => (revision, 0),
            _ => continue,
        };
        sent.push((event.call, revision, least, event));
        answered.extend(event.answer.map(|at| (at, revision, event)));
    }
    sent.sort_by_key(|(at, ..)| *at);
    answered.sort_by_key(|(at, ..)| *at);
    let mut before = answered.into_iter().peekable();
    let mut floor: Option<(u64, &Event)> = None;
    for (at, revision, least, event) in sent {
        while let Some((_, seen, earlier)) = before.next_if(|(answer, ..)| *answer < at) {
            if floor.is_none_or(|(floor, _)| seen > floor) {
                floor = Some((seen, earlier));
            }
        }
        if let Some((floor, earlier)) = floor
            && revision < floor + least
        {
            let _ = writeln!(wrong, "{event:?} was sent after the response to {earlier:?}, but has an older index");
        }
    }
}

impl KeyWrites {
    /// Returns the last acknowledged write that a read at `revision` must return.
    fn last_write(&self, revision: u64) -> Option<(u64, WriteRecord)> {
        self.known.range(..=revision).next_back().map(|(at, written)| (*at, *written))
    }

    /// Returns the acknowledged writes of a value, with their indexes.
    fn writes_of(&self, found: Option<ReadValue>) -> Vec<(u64, WriteRecord)> {
        let value = found.map(|found| found.value);
        self.known.iter().filter(|(_, written)| written.value == value).map(|(at, written)| (*at, *written)).collect()
    }

    /// Returns true if the read returned the last acknowledged write, or a later write with an unknown result.
    fn explains(&self, read: &Event, revision: u64, found: Option<ReadValue>) -> bool {
        let value = found.map(|found| found.value);
        let version = found.and_then(|found| found.version);
        let last = self.last_write(revision);
        let exactly = match (last, version) {
            (Some((at, written)), Some(version)) => at == version && written.value == value,
            (Some((_, written)), None) => written.value == value,
            (None, _) => value.is_none(),
        };
        let later = version.is_none_or(|version| version <= revision && last.is_none_or(|(at, _)| version > at));
        let sent = |written: &WriteRecord| read.answer.is_none_or(|answer| written.call <= answer);
        exactly || (later && self.unknown.iter().any(|written| written.value == value && sent(written)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(call: u64, answer: u64, deed: OperationKind) -> Event {
        Event { client: 0, key: "k".into(), call, answer: (answer > 0).then_some(answer), deed }
    }

    fn write(call: u64, answer: u64, value: u64, revision: u64) -> Event {
        let revision = (revision > 0).then_some(revision);
        event(call, answer, OperationKind::Write { value: (value > 0).then_some(value), revision })
    }

    fn read(call: u64, answer: u64, revision: u64, value: u64, version: u64) -> Event {
        let found = (value > 0).then_some(ReadValue { value, version: (version > 0).then_some(version) });
        event(call, answer, OperationKind::Read { revision, found, stale: false })
    }

    fn stale(read: Event) -> Event {
        let OperationKind::Read { revision, found, .. } = read.deed else { return read };
        Event { deed: OperationKind::Read { revision, found, stale: true }, ..read }
    }

    #[test]
    fn histories_consistent_with_the_indexes_are_accepted() {
        let events = [
            read(0, 1, 4, 0, 0),
            write(2, 3, 1, 5),
            read(4, 5, 5, 1, 5),
            // The result of the write of 2 is unknown to its client, and the log contains it as entry 7. The write of 3 was lost.
            write(4, 0, 2, 0),
            write(4, 0, 3, 0),
            read(6, 9, 6, 1, 5),
            read(6, 9, 8, 2, 7),
            read(6, 9, 8, 2, 0),
            write(10, 11, 0, 9),
            read(12, 13, 9, 0, 0),
            stale(read(14, 15, 6, 1, 5)),
        ];
        let judged = check_history(&events).unwrap();
        assert_eq!(judged, CheckedOperations { writes: 2, unknown: 2, reads: 6, stale: 1 });
    }

    #[test]
    fn histories_inconsistent_with_the_indexes_are_rejected() {
        let base = || vec![write(2, 3, 1, 5), write(4, 5, 2, 8), write(4, 0, 3, 0)];
        let wrong = [
            ("a lost write", read(6, 7, 9, 1, 5)),
            ("a lost key", read(6, 7, 9, 0, 0)),
            ("a value that was never written", read(6, 7, 9, 9, 9)),
            ("an old value", read(6, 7, 7, 1, 5)),
            ("a wrong version", read(6, 7, 9, 2, 7)),
            ("a future version", read(6, 7, 9, 3, 11)),
            ("an unknown write before an acknowledged one", read(6, 7, 9, 3, 7)),
            ("a value before its write", read(0, 1, 9, 3, 9)),
            ("the index of another write", write(6, 7, 4, 8)),
            ("an index before the previous response", write(6, 7, 4, 6)),
            ("an old state that never existed", stale(read(6, 7, 9, 1, 5))),
        ];
        assert!(check_history(&base()).is_ok());
        for (what, one) in wrong {
            let mut events = base();
            events.push(one);
            assert!(check_history(&events).is_err(), "{what}");
        }
    }
}
