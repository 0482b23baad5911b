//! The position of a client in the output of each instance. Event ids contain it, so that a client can continue a stream.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};

use ring_proto::agent::v1::LogLine;
use ring_types::InstanceId;
use sha2::{Digest, Sha256};

/// Number of instances in an event id: those with the newest lines, and all with the same time as the last of them.
const MAX_CURRENT: usize = 8;
/// Number of delayed instances in an event id. With more of them, a continued stream can miss lines from the time of their
/// disconnect.
const MAX_DELAYED: usize = 64;
/// Suffix for the position of a delayed instance.
const DELAYED_MARK: &str = ":b";

/// A position in the output of one instance: the time of the last line, and the lines with this time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) at_ms: i64,
    pub(super) lines: u32,
    /// The fingerprint of the first line that was read, while the position is in its millisecond. `tail` can start in the middle of
    /// a millisecond, and `lines` then counts from this line.
    pub(super) first: Option<u32>,
}

impl Cursor {
    /// Moves past a line.
    pub(super) fn advance(&mut self, at_ms: i64, text: &[u8]) {
        if at_ms == self.at_ms {
            self.lines += 1;
        } else {
            let first = (*self == Self::default()).then(|| fingerprint(text));
            *self = Self { at_ms, lines: 1, first };
        }
    }

    /// Reads the fields that `Display` writes.
    pub(super) fn parse<'a>(fields: &mut impl Iterator<Item = &'a str>) -> Option<Self> {
        let (at_ms, lines) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
        Some(Self { at_ms, lines, first: fields.next().and_then(|first| first.parse().ok()) })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.at_ms, self.lines)?;
        self.first.map_or(Ok(()), |first| write!(f, ":{first}"))
    }
}

/// Replies replace invalid UTF-8, so the bytes of an agent and the text of a reply must have the same fingerprint.
fn fingerprint(text: &[u8]) -> u32 {
    let digest = Sha256::digest(String::from_utf8_lossy(text).as_bytes());
    u32::from_be_bytes([digest[0], digest[1], digest[2], digest[3]])
}

/// Removes the lines that a stream repeats when it continues at a cursor.
pub(super) struct DuplicateFilter {
    from: Cursor,
}

impl DuplicateFilter {
    pub(super) const fn new(from: Cursor) -> Self {
        Self { from }
    }

    /// Whether the client already received this line, or did not ask for it.
    pub(super) fn is_duplicate(&mut self, line: &LogLine) -> bool {
        if line.at_ms != self.from.at_ms || self.from.lines == 0 {
            return line.at_ms < self.from.at_ms;
        }
        // After a gap the first line may be deleted, and a search for it would drop the rest of the millisecond.
        if !line.gap && self.from.first.is_some_and(|first| first != fingerprint(&line.line)) {
            return true;
        }
        self.from.first = None;
        self.from.lines -= 1;
        true
    }
}

/// The positions in all instances.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursors {
    at: BTreeMap<InstanceId, Cursor>,
    /// Instances that were unreachable and have not caught up. Their missing lines are older than the lines already read from
    /// other instances.
    delayed: BTreeSet<InstanceId>,
}

impl Cursors {
    /// Moves past a line of an instance.
    pub(super) fn advance(&mut self, id: InstanceId, at_ms: i64, text: &str) {
        let cursor = self.at.entry(id).or_default();
        cursor.advance(at_ms, text.as_bytes());
        let at_ms = cursor.at_ms;
        if self.delayed.contains(&id) && at_ms >= self.oldest_current() {
            self.delayed.remove(&id);
        }
    }

    /// Marks an instance as delayed, because it is unreachable.
    pub(super) fn mark_delayed(&mut self, id: InstanceId) {
        self.delayed.insert(id);
    }

    /// The oldest time among the instances that an event id contains for their newest lines.
    fn oldest_current(&self) -> i64 {
        let mut times: Vec<_> = self.current().map(|(_, cursor)| cursor.at_ms).collect();
        times.sort_unstable_by_key(|at_ms| std::cmp::Reverse(*at_ms));
        times.get(MAX_CURRENT - 1).copied().unwrap_or(i64::MIN)
    }

    /// Instances that are not delayed.
    fn current(&self) -> impl Iterator<Item = (&InstanceId, &Cursor)> {
        self.at.iter().filter(|(id, _)| !self.delayed.contains(id))
    }

    /// Encodes the positions as the id of an event.
    pub(super) fn encode(&self) -> String {
        let earliest = self.oldest_current();
        let mut text = String::new();
        let mut append = |id: &InstanceId, cursor: Cursor, mark: &str| {
            let comma = if text.is_empty() { "" } else { "," };
            // Writes to a string cannot fail.
            let _ = write!(text, "{comma}{}:{cursor}{mark}", id.0.simple());
        };
        let latest = self.current().filter(|(_, cursor)| cursor.at_ms >= earliest);
        latest.for_each(|(id, cursor)| append(id, *cursor, ""));
        for id in self.delayed.iter().take(MAX_DELAYED) {
            append(id, self.at.get(id).copied().unwrap_or_default(), DELAYED_MARK);
        }
        text
    }

    /// Reads the id of an event. Invalid parts are ignored.
    pub(super) fn parse(text: &str) -> Self {
        let mut behind = BTreeSet::new();
        let mut one = |part: &str| {
            let marked = part.strip_suffix(DELAYED_MARK);
            let mut fields = marked.unwrap_or(part).split(':');
            let id = fields.next()?.parse().ok()?;
            let cursor = Cursor::parse(&mut fields)?;
            if marked.is_some() {
                behind.insert(id);
            }
            Some((id, cursor))
        };
        let at = text.split(',').filter_map(&mut one).collect();
        Self { at, delayed: behind }
    }

    /// The start position in an instance. An instance without a position starts at the oldest position of the instances that are
    /// not delayed.
    pub(super) fn start(&self, id: InstanceId) -> Option<Cursor> {
        let earliest = || self.current().map(|(_, c)| c.at_ms).min().map(|at_ms| Cursor { at_ms, ..Cursor::default() });
        self.at.get(&id).copied().or_else(earliest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: u128) -> InstanceId {
        InstanceId(uuid::Uuid::from_u128(n))
    }

    fn line(at_ms: i64) -> LogLine {
        LogLine { at_ms, ..LogLine::default() }
    }

    #[test]
    fn positions_read_back_from_an_id() {
        let at =
            [(id(1), Cursor { at_ms: 5, lines: 2, first: None }), (id(2), Cursor { at_ms: 7, lines: 1, first: Some(9) })].into();
        let cursors = Cursors { at, delayed: [id(2)].into() };
        assert_eq!(Cursors::parse(&cursors.encode()), cursors);
        assert_eq!(Cursors::parse("nonsense,1:2"), Cursors::default());
    }

    #[test]
    fn a_resumed_stream_has_no_duplicates_or_gaps() {
        let all = [1, 2, 2, 2, 3].map(line);
        for seen in 0..all.len() {
            let mut cursor = Cursor::default();
            all[..seen].iter().for_each(|l| cursor.advance(l.at_ms, &l.line));
            let mut skip = DuplicateFilter::new(cursor);
            let again: Vec<_> = all.iter().filter(|l| l.at_ms >= cursor.at_ms).filter(|l| !skip.is_duplicate(l)).collect();
            assert_eq!(again.len(), all.len() - seen, "after {seen}");
        }
    }

    #[test]
    fn a_tail_that_starts_within_a_millisecond_continues_after_its_last_line() {
        let numbered = |(number, at_ms): (u8, i64)| LogLine { line: vec![0xff, b'a' + number], ..line(at_ms) };
        let all: Vec<_> = (0..).zip([1, 2, 2, 2, 2, 3, 3]).map(numbered).collect();
        for (start, seen) in (0..all.len()).flat_map(|start| (start + 1..=all.len()).map(move |seen| (start, seen))) {
            let mut cursors = Cursors::default();
            all[start..seen].iter().for_each(|l| cursors.advance(id(1), l.at_ms, &String::from_utf8_lossy(&l.line)));
            let mut skip = DuplicateFilter::new(Cursors::parse(&cursors.encode()).start(id(1)).unwrap());
            let rest: Vec<_> = all.iter().filter(|l| !skip.is_duplicate(l)).cloned().collect();
            assert_eq!(rest, all[seen..], "after the lines {start} to {seen}");
        }
    }

    #[test]
    fn an_id_has_a_limit() {
        let mut many = Cursors::default();
        (0..100).for_each(|n| many.advance(id(n), n as i64 + 1, ""));
        let told = Cursors::parse(&many.encode());
        assert_eq!(told.at.len(), MAX_CURRENT);
        assert_eq!(told.start(id(0)), Some(Cursor { at_ms: 93, lines: 0, first: None }));
        (0..100).for_each(|n| many.mark_delayed(id(n)));
        assert_eq!(Cursors::parse(&many.encode()).at.len(), MAX_DELAYED);
    }

    /// A delayed instance sends lines that are older than the positions of the others.
    #[test]
    fn output_written_during_a_disconnection_is_not_skipped() {
        let mut cursors = Cursors::default();
        (0..20).for_each(|n| cursors.advance(id(n), 10, ""));
        for away in [id(5), id(50)] {
            cursors.mark_delayed(away);
        }
        (0..20).filter(|n| *n != 5).for_each(|n| cursors.advance(id(n), 100 + n as i64, ""));
        let told = Cursors::parse(&cursors.encode());
        assert_eq!(told.start(id(5)), Some(Cursor { at_ms: 10, lines: 1, first: Some(fingerprint(b"")) }));
        assert_eq!(told.start(id(50)), Some(Cursor::default()), "no line of this instance was read");
        assert_eq!(
            told.start(id(0)),
            Some(Cursor { at_ms: 112, lines: 0, first: None }),
            "the delayed instance must not reset the others"
        );
        // The instance is reachable again, and has sent a part of its missing lines.
        cursors.advance(id(5), 50, "");
        assert_eq!(Cursors::parse(&cursors.encode()).start(id(5)), Some(Cursor { at_ms: 50, lines: 1, first: None }));
        cursors.advance(id(5), 200, "");
        assert_eq!(cursors.delayed, [id(50)].into(), "only the other instance must still be delayed");
    }
}
