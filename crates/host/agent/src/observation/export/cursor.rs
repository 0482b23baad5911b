//! Joins the parts of lines to records, and finds the position after the last confirmed record in repeated output.

use ring_runtime::{LogLine, LogSource};
use ring_types::Timestamp;
use ring_types::output::{OutputKind, OutputRecord};
use serde::{Deserialize, Serialize};

/// A record with this many bytes gets no further part of its line.
pub(super) const MAX_RECORD: usize = 64 << 10;
/// Standard output and standard error get their times separately, so a line can be older than the line before it.
const MAX_DISORDER_MS: i64 = 1000;
const KINDS: [OutputKind; 2] = [OutputKind::Stdout, OutputKind::Stderr];

/// The position in one stream: the time of its last part, and the number of its parts with this time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Mark {
    at: Timestamp,
    parts: u64,
}

/// A position in the output of an instance. Each stream has its own mark, because one can be in the middle of a line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// No part after the cursor is older.
    pub(super) since: Option<Timestamp>,
    marks: [Mark; 2],
}

impl Cursor {
    /// The time of the newest record before the cursor.
    fn time(&self) -> Option<Timestamp> {
        self.marks.iter().map(|mark| mark.at).max().filter(|at| *at != Timestamp::default())
    }

    /// The record for output that is missing from the cursor on. `until` is the time of the next line, if there is one.
    pub(super) fn gap(&self, until: Option<Timestamp>, reason: &str) -> OutputRecord {
        let range = match (self.time(), until) {
            (Some(first), Some(last)) => format!(" between {first} and {last}"),
            (Some(first), None) => format!(" after {first}"),
            (None, Some(last)) => format!(" before {last}"),
            (None, None) => String::new(),
        };
        let bytes = format!("ring: output{range} may be missing: {reason}").into_bytes();
        OutputRecord { at: until.unwrap_or_else(ring_runtime::now), kind: OutputKind::Gap, bytes, partial: false }
    }
}

/// Reads output that begins at or before a cursor.
pub(super) struct Joiner {
    /// The position after the returned records.
    cursor: Cursor,
    /// The position after all parts, including those of incomplete lines.
    read: [Mark; 2],
    /// The number of parts with the time of the mark that the input has yet to repeat.
    repeated: [u64; 2],
    /// The incomplete lines, with the times of their first parts.
    open: [Option<(Timestamp, Vec<u8>)>; 2],
    /// The time of the last new part.
    latest: Option<Timestamp>,
}

impl Joiner {
    pub(super) fn new(cursor: Cursor) -> Self {
        Self { cursor, read: cursor.marks, repeated: cursor.marks.map(|mark| mark.parts), open: [None, None], latest: None }
    }

    /// The position after the returned records.
    pub(super) fn cursor(&self) -> Cursor {
        let recent = self.latest.map(|at| Timestamp(at.0.saturating_sub(MAX_DISORDER_MS)));
        let since = self.open.iter().flatten().map(|(at, _)| *at).chain(recent).min();
        Cursor { since: since.or(self.cursor.since), ..self.cursor }
    }

    /// Adds a line or a part, and appends the records that it completes.
    pub(super) fn add(&mut self, part: &LogLine, records: &mut Vec<OutputRecord>) {
        // Deleted output before an exported line is no loss.
        if part.gap && (self.latest.is_some() || Some(part.at) >= self.cursor.time()) {
            self.add_gap(part.at, records);
        }
        let stream = usize::from(part.source == LogSource::Stderr);
        if self.is_repeated(stream, part.at) {
            return;
        }
        let mark = &mut self.read[stream];
        *mark = Mark { at: part.at, parts: if mark.at == part.at { mark.parts + 1 } else { 1 } };
        self.latest = Some(part.at);
        let (_, bytes) = self.open[stream].get_or_insert_with(|| (part.at, Vec::new()));
        bytes.extend_from_slice(&part.line);
        if !part.partial || bytes.len() >= MAX_RECORD {
            records.extend(self.end_line(stream).map(|record| OutputRecord { partial: part.partial, ..record }));
        }
    }

    /// Appends the lines that have no line end.
    pub(super) fn finish(&mut self, records: &mut Vec<OutputRecord>) {
        records.extend([0, 1].into_iter().filter_map(|stream| self.end_line(stream)));
    }

    fn add_gap(&mut self, until: Timestamp, records: &mut Vec<OutputRecord>) {
        self.finish(records);
        records.push(self.cursor.gap(Some(until), "the node deleted it before its export, because its size is limited"));
        // The gap can contain some of the counted parts. A repeated line is better than a skipped one.
        for mark in self.read.iter_mut().filter(|mark| mark.at >= until) {
            mark.parts = 0;
        }
        (self.cursor.marks, self.repeated) = (self.read, [0, 0]);
    }

    fn is_repeated(&mut self, stream: usize, at: Timestamp) -> bool {
        let (mark, left) = (self.read[stream], self.repeated[stream]);
        let is_repeated = left > 0 && at <= mark.at;
        self.repeated[stream] = if is_repeated { left - u64::from(at == mark.at) } else { 0 };
        is_repeated
    }

    fn end_line(&mut self, stream: usize) -> Option<OutputRecord> {
        let (at, bytes) = self.open[stream].take()?;
        self.cursor.marks[stream] = self.read[stream];
        Some(OutputRecord { at, kind: KINDS[stream], bytes, partial: false })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    fn line(at: i64, text: &str) -> LogLine {
        LogLine::whole(Timestamp(at), LogSource::Stdout, Bytes::copy_from_slice(text.as_bytes()))
    }

    /// Reads like a runtime, which omits the parts before `since`.
    fn read(cursor: Cursor, parts: &[LogLine]) -> (Joiner, Vec<OutputRecord>) {
        let (mut joiner, mut records) = (Joiner::new(cursor), Vec::new());
        for part in parts.iter().filter(|part| Some(part.at) >= cursor.since) {
            joiner.add(part, &mut records);
        }
        (joiner, records)
    }

    proptest! {
        #[test]
        fn restarts_at_any_parts_neither_lose_nor_repeat_a_record(
            steps in prop::collection::vec((prop::sample::select(vec![0_i64, 0, 1, 5000]), any::<bool>(), any::<bool>()), 0..40),
            restarts in prop::collection::btree_set(0_usize..40, 0..6),
        ) {
            let (mut now, mut parts) = (10_000, Vec::new());
            for (number, (delay, stderr, partial)) in steps.into_iter().enumerate() {
                now += delay;
                // The times of standard error lag behind.
                let (source, at) = if stderr { (LogSource::Stderr, now - 50) } else { (LogSource::Stdout, now) };
                parts.push(LogLine { source, partial, ..line(at, &format!("{number} ")) });
            }
            let (mut cursor, mut exported) = (Cursor::default(), Vec::new());
            for end in restarts.into_iter().chain([40]) {
                let (joiner, records) = read(cursor, &parts[..end.min(parts.len())]);
                cursor = joiner.cursor();
                exported.extend(records);
            }
            prop_assert_eq!(exported, read(Cursor::default(), &parts).1);
        }
    }

    #[test]
    fn only_deleted_output_after_the_cursor_is_a_gap() {
        let cursor = read(Cursor::default(), &[line(10, "a"), line(20, "b"), line(20, "c")]).0.cursor();
        let after = |first: LogLine, rest: &[LogLine]| {
            let records = read(cursor, &[&[LogLine { gap: true, ..first }], rest].concat()).1;
            let text = |record: OutputRecord| if record.kind == OutputKind::Gap { b"_".to_vec() } else { record.bytes };
            String::from_utf8(records.into_iter().flat_map(text).collect()).unwrap()
        };
        assert_eq!(after(line(10, "a"), &[line(20, "b"), line(20, "c"), line(20, "d")]), "d");
        assert_eq!(after(line(20, "c"), &[line(20, "d")]), "_cd");
        assert_eq!(after(line(30, "e"), &[]), "_e");
    }

    #[test]
    fn an_endless_line_becomes_records_of_limited_size() {
        let part = LogLine { partial: true, ..line(1, &"x".repeat(MAX_RECORD / 4)) };
        let (mut joiner, mut records) = read(Cursor::default(), &vec![part; 5]);
        joiner.finish(&mut records);
        let sizes: Vec<_> = records.iter().map(|record| (record.bytes.len(), record.partial)).collect();
        assert_eq!(sizes, [(MAX_RECORD, true), (MAX_RECORD / 4, false)]);
    }
}
