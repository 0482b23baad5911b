//! Joins the parts of the lines of one instance, and selects lines.

use std::collections::VecDeque;

use regex::bytes::{Regex, RegexBuilder};
use ring_proto::agent::v1::{self as wire, LogSearch, LogSelection};
use ring_runtime::{LogLine, LogRequest, LogSource};
use ring_types::{InstanceId, Timestamp};

use crate::observation::archive::Origin;

/// A longer line counts as several lines.
pub(super) const MAX_LINE: usize = 1 << 20;
/// Memory of a line in addition to its bytes.
pub(super) const LINE_OVERHEAD: usize = 64;
/// Maximum size of a compiled pattern in bytes.
const MAX_COMPILED: usize = 4 << 20;
/// Shortest end of an id that selects an instance.
const MIN_SUFFIX: usize = 4;

/// The conditions of a search.
pub(super) struct Filter {
    pub(super) selection: LogSelection,
    pub(super) archived: bool,
    pub(super) tail: Option<u32>,
    instance: Option<String>,
    slot: Option<u32>,
    since: Option<Timestamp>,
    until: Option<Timestamp>,
    pattern: Option<Regex>,
}

impl Filter {
    pub(super) fn new(search: LogSearch) -> Result<Self, String> {
        let LogSearch { selection, archived, since_ms, until_ms, pattern, tail, instance, slot } = search;
        let pattern = pattern.map(|text| RegexBuilder::new(&text).size_limit(MAX_COMPILED).build());
        let pattern = pattern.transpose().map_err(|error| format!("the pattern is invalid: {error}"))?;
        let (since, until) = (since_ms.map(Timestamp), until_ms.map(Timestamp));
        Ok(Self { selection: selection.unwrap_or_default(), archived, tail, instance, slot, since, until, pattern })
    }

    /// Whether the search includes this instance of its selection.
    pub(super) fn selects(&self, instance: InstanceId, origin: &Origin) -> bool {
        let is_named = |text: &str| {
            let id = instance.to_string();
            !text.is_empty() && (id.starts_with(text) || (text.len() >= MIN_SUFFIX && id.ends_with(text)))
        };
        self.slot.is_none_or(|slot| slot == origin.slot) && self.instance.as_deref().is_none_or(is_named)
    }

    /// Whether the time of the search overlaps this range, which includes its end.
    pub(super) fn overlaps(&self, first: Timestamp, last: Timestamp) -> bool {
        self.since.is_none_or(|since| last >= since) && self.until.is_none_or(|until| first < until)
    }

    /// The conditions that a runtime can apply. It can count the last lines only if no later condition drops some.
    pub(super) fn request(&self) -> LogRequest {
        let tail = self.tail.filter(|_| self.pattern.is_none() && self.until.is_none());
        LogRequest { tail: tail.map(u64::from), since: self.since, follow: false }
    }
}

/// The selected lines of one instance.
#[derive(Default)]
pub(super) struct Scanner {
    /// The incomplete lines of standard output and standard error, with the times of their first parts.
    open: [Option<(Timestamp, Vec<u8>)>; 2],
    ready: VecDeque<wire::LogLine>,
    ready_bytes: usize,
    /// The latest time so far, and the number of parts from the first one with this time on. Times are not unique.
    latest: Timestamp,
    parts: u64,
    /// While repeated input is skipped: the number of these parts that it has contained.
    repeated: Option<u64>,
    /// Output before this time is missing.
    gap: Option<Timestamp>,
}

impl Scanner {
    /// Adds lines or parts, and returns their size.
    pub(super) fn scan(&mut self, parts: Vec<LogLine>, filter: &Filter) -> u64 {
        let bytes = parts.iter().map(|part| part.line.len() as u64 + 1).sum();
        for part in parts {
            if !self.is_repeated(part.at) {
                self.add(&part, filter);
            }
        }
        bytes
    }

    /// Prepares for input that starts again with the first line of the instance.
    pub(super) fn restart(&mut self, filter: &Filter) {
        if filter.tail.is_some() {
            // No line has left the scanner yet.
            *self = Self::default();
        } else {
            self.repeated = Some(0);
        }
    }

    fn is_repeated(&mut self, at: Timestamp) -> bool {
        let Some(repeated) = self.repeated else { return false };
        let is_new = repeated == self.parts || at > self.latest;
        self.repeated = if is_new { None } else { Some(repeated + u64::from(repeated > 0 || at == self.latest)) };
        !is_new
    }

    fn add(&mut self, part: &LogLine, filter: &Filter) {
        if self.parts == 0 || part.at > self.latest {
            (self.latest, self.parts) = (part.at, 0);
        }
        self.parts += 1;
        if part.gap && filter.since.is_none_or(|since| since < part.at) {
            self.gap = Some(part.at);
        }
        let stderr = part.source == LogSource::Stderr;
        let open = &mut self.open[usize::from(stderr)];
        if open.is_none() && !part.partial {
            self.select(part.at, stderr, &part.line, filter);
            return;
        }
        let (_, bytes) = open.get_or_insert_with(|| (part.at, Vec::new()));
        bytes.extend_from_slice(&part.line);
        if !part.partial || bytes.len() >= MAX_LINE {
            self.end_line(stderr, filter);
        }
    }

    fn end_line(&mut self, stderr: bool, filter: &Filter) {
        if let Some((at, bytes)) = self.open[usize::from(stderr)].take() {
            self.select(at, stderr, &bytes, filter);
        }
    }

    fn select(&mut self, at: Timestamp, stderr: bool, line: &[u8], filter: &Filter) {
        if !filter.overlaps(at, at) || filter.pattern.as_ref().is_some_and(|pattern| !pattern.is_match(line)) {
            return;
        }
        self.ready_bytes += line.len() + LINE_OVERHEAD;
        self.ready.push_back(wire::LogLine { at_ms: at.0, stderr, line: line.to_vec(), partial: false, gap: false });
        if filter.tail.is_some_and(|tail| self.ready.len() > tail as usize) {
            self.pop();
        }
    }

    /// Ends the input. Returns the time before which requested output is missing.
    pub(super) fn finish(&mut self, filter: &Filter) -> Option<Timestamp> {
        self.end_line(false, filter);
        self.end_line(true, filter);
        self.gap.filter(|_| filter.tail.is_none_or(|tail| self.ready.len() < tail as usize))
    }

    /// The time of the next selected line, in milliseconds.
    pub(super) fn next_time(&self) -> Option<i64> {
        self.ready.front().map(|line| line.at_ms)
    }

    pub(super) fn pop(&mut self) -> Option<wire::LogLine> {
        let line = self.ready.pop_front()?;
        self.ready_bytes -= line.line.len() + LINE_OVERHEAD;
        Some(line)
    }

    /// The memory of the selected and the incomplete lines, in bytes.
    pub(super) fn memory(&self) -> usize {
        self.ready_bytes + self.open.iter().flatten().map(|(_, bytes)| bytes.len()).sum::<usize>()
    }
}
