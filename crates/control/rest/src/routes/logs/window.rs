//! Delays the output of instances that still write, so that it can be merged by time.
//!
//! The lines of one instance keep their order. The next line is sent when each instance has a line in the queue, because no
//! earlier line can arrive then. A line waits at most [`WINDOW`] for other instances, and at most [`LONG_LINE_WINDOW`] for the
//! rest of a long line.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ring_api::model::LogLine;
use ring_types::InstanceId;

use super::merge::Merge;

/// Longest time that a line waits for earlier lines of other instances.
pub(super) const WINDOW: Duration = Duration::from_millis(250);
/// Longest time that a line waits for the rest of a long line of another instance.
const LONG_LINE_WINDOW: Duration = Duration::from_secs(5);
/// Highest number of waiting lines. Above it, the earliest line is sent.
const MAX_LINES: usize = 4096;
/// Highest size of waiting lines in bytes.
const MAX_BYTES: usize = 8 << 20;

/// The queue of lines that wait for earlier lines of other instances.
#[derive(Default)]
pub(super) struct Window {
    waiting: Merge<InstanceId, Instant>,
    count: usize,
    bytes: usize,
}

impl Window {
    /// Adds a line.
    pub(super) fn push(&mut self, line: LogLine, now: Instant) {
        self.bytes += line.line.len();
        self.waiting.push(line.instance, line, now);
        self.count += 1;
    }

    /// The next line, if it can be sent. `reading` contains the instances that can still send lines.
    pub(super) fn pop(&mut self, reading: &BTreeSet<InstanceId>, now: Instant) -> Option<LogLine> {
        let full = self.count >= MAX_LINES || self.bytes >= MAX_BYTES;
        if self.waiting.unfinished().is_some_and(|source| !self.waiting.has(source) && !reading.contains(&source)) {
            self.waiting.abandon_unfinished();
        }
        let ready = full || self.due().is_some_and(|due| due <= now);
        let source = match self.waiting.unfinished() {
            Some(source) if self.waiting.has(source) => source,
            Some(_) if !ready => return None,
            _ if ready || reading.iter().all(|id| self.waiting.has(*id)) => self.waiting.earliest()?,
            _ => return None,
        };
        let (line, _) = self.waiting.take(source)?;
        self.count -= 1;
        self.bytes -= line.line.len();
        Some(line)
    }

    /// The time when the next line must be sent, even if earlier lines are missing.
    pub(super) fn due(&self) -> Option<Instant> {
        let window = if self.waiting.unfinished().is_some() { LONG_LINE_WINDOW } else { WINDOW };
        self.waiting.first_values().min().map(|received_at| *received_at + window)
    }
}

#[cfg(test)]
mod tests {
    use ring_api::model::LogStream;
    use ring_types::Timestamp;

    use super::*;

    fn id(n: u128) -> InstanceId {
        InstanceId(uuid::Uuid::from_u128(n))
    }

    fn line(instance: u128, at_ms: i64) -> LogLine {
        let (timestamp, stream) = (Some(Timestamp(at_ms)), LogStream::Stdout);
        let (node, line) = (String::new(), format!("{instance}@{at_ms}"));
        LogLine { instance: id(instance), node, timestamp, stream, line, bytes: None, partial: false, gap: false, index: None }
    }

    fn part(instance: u128, at_ms: i64) -> LogLine {
        LogLine { partial: true, ..line(instance, at_ms) }
    }

    fn all(merge: &mut Window, reading: &BTreeSet<InstanceId>, now: Instant) -> Vec<String> {
        std::iter::from_fn(|| merge.pop(reading, now)).map(|line| line.line).collect()
    }

    #[test]
    fn histories_come_out_in_the_order_of_their_times() {
        let (mut merge, now) = (Window::default(), Instant::now());
        for (instance, at) in [(1, 10), (1, 30), (1, 50), (2, 20), (2, 40)] {
            merge.push(line(instance, at), now);
        }
        let both = BTreeSet::from([id(1), id(2)]);
        assert_eq!(all(&mut merge, &both, now), ["1@10", "2@20", "1@30", "2@40"], "instance 2 can still send a line before 1@50");
        assert_eq!(all(&mut merge, &BTreeSet::from([id(1)]), now), ["1@50"], "instance 2 has ended");
    }

    #[test]
    fn an_idle_instance_delays_output_for_at_most_the_window() {
        let (mut merge, now) = (Window::default(), Instant::now());
        let both = BTreeSet::from([id(1), id(2)]);
        merge.push(line(1, 10), now);
        assert_eq!(merge.due(), Some(now + WINDOW));
        assert_eq!(all(&mut merge, &both, now + WINDOW / 2), Vec::<String>::new());
        merge.push(line(2, 5), now + WINDOW / 2);
        assert_eq!(all(&mut merge, &both, now + WINDOW / 2), ["2@5"], "an earlier line within the window must come first");
        assert_eq!(all(&mut merge, &both, now + WINDOW), ["1@10"]);
        assert_eq!(merge.due(), None);
    }

    #[test]
    fn one_instance_alone_does_not_wait() {
        let (mut merge, now) = (Window::default(), Instant::now());
        merge.push(line(1, 10), now);
        assert_eq!(all(&mut merge, &BTreeSet::from([id(1)]), now), ["1@10"]);
    }

    #[test]
    fn lines_of_one_instance_keep_their_order_with_any_timestamps() {
        let (mut merge, now) = (Window::default(), Instant::now());
        for at in [30, 10, 20] {
            merge.push(line(1, at), now);
        }
        assert_eq!(all(&mut merge, &BTreeSet::new(), now), ["1@30", "1@10", "1@20"]);
    }

    #[test]
    fn the_parts_of_a_line_stay_together() {
        let (mut merge, now) = (Window::default(), Instant::now());
        let both = BTreeSet::from([id(1), id(2)]);
        merge.push(part(1, 10), now);
        merge.push(line(2, 20), now);
        assert_eq!(all(&mut merge, &both, now + WINDOW), ["1@10"]);
        merge.push(line(1, 30), now + WINDOW);
        assert_eq!(all(&mut merge, &BTreeSet::new(), now + WINDOW), ["1@30", "2@20"]);
        merge.push(part(1, 40), now);
        merge.push(line(2, 50), now);
        assert_eq!(all(&mut merge, &both, now + LONG_LINE_WINDOW), ["1@40", "2@50"], "a line must not wait forever for the rest");
    }
}
