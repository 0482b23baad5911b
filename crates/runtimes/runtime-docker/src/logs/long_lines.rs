//! Keeps the times of a long line in order.
//!
//! Docker gives all parts of a line the time of the first one, even after later lines of the other output. A reader that
//! continues at the time of such a line would lose the remaining parts.

use ring_runtime::{LogLine, LogSource};
use ring_types::Timestamp;

#[derive(Default)]
pub(super) struct LongLines {
    newest: Timestamp,
    /// Whether each output has an unfinished line.
    is_open: [bool; 2],
}

impl LongLines {
    /// Gives a further part of a line the newest time so far.
    pub(super) fn correct(&mut self, line: LogLine) -> LogLine {
        self.newest = self.newest.max(line.at);
        let was_open = std::mem::replace(&mut self.is_open[usize::from(line.source == LogSource::Stderr)], line.partial);
        LogLine { at: if was_open { self.newest } else { line.at }, ..line }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rest_of_a_line_gets_a_later_time() {
        let (out, err, mut lines) = (LogSource::Stdout, LogSource::Stderr, LongLines::default());
        let given = [(1, out, true), (9, err, false), (1, out, false), (8, out, false)];
        let line = |(at, source, partial)| LogLine { partial, ..LogLine::whole(Timestamp(at), source, "x".into()) };
        assert_eq!(given.map(|one| lines.correct(line(one)).at.0), [1, 9, 9, 8]);
    }
}
