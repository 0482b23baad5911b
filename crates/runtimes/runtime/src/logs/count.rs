//! Counts and skips lines that can arrive in several parts.

use std::collections::VecDeque;

use super::{LogLine, LogSource};

/// Maximum size in bytes of incomplete lines that [`LineSkipper`] keeps.
const MAX_PARTIAL_BYTES: usize = 1 << 20;

/// Counts lines. All parts of one line count once.
#[derive(Clone, Copy, Debug, Default)]
pub struct LineCounter {
    ended: u64,
    stdout_open: bool,
    stderr_open: bool,
}

impl LineCounter {
    /// Adds the next line or part.
    pub fn add(&mut self, source: LogSource, partial: bool) {
        match source {
            LogSource::Stdout => self.stdout_open = partial,
            LogSource::Stderr => self.stderr_open = partial,
        }
        self.ended += u64::from(!partial);
    }

    /// Number of lines, including an incomplete one.
    pub fn lines(self) -> u64 {
        self.ended + u64::from(self.stdout_open || self.stderr_open)
    }
}

/// Skips the first lines. Later lines stay complete when both outputs write at the same time.
#[derive(Debug, Default)]
pub struct LineSkipper {
    lines: u64,
    /// Parts of incomplete lines, which may have to be returned.
    parts: VecDeque<LogLine>,
    bytes: usize,
}

impl LineSkipper {
    /// Creates a filter that skips this number of lines.
    pub fn new(lines: u64) -> Self {
        Self { lines, ..Self::default() }
    }

    /// Adds the next line or part, and passes the lines to return to `give`.
    pub fn push(&mut self, line: LogLine, mut give: impl FnMut(LogLine)) {
        if self.lines == 0 {
            return give(line);
        }
        if line.partial {
            return self.keep(line);
        }
        self.lines -= 1;
        self.parts.retain(|part| part.source != line.source);
        self.bytes = self.parts.iter().map(|part| part.line.len()).sum();
        if self.lines == 0 {
            self.parts.drain(..).for_each(give);
        }
    }

    fn keep(&mut self, part: LogLine) {
        self.bytes += part.line.len();
        self.parts.push_back(part);
        while self.bytes > MAX_PARTIAL_BYTES
            && let Some(lost) = self.parts.pop_front()
        {
            self.bytes -= lost.line.len();
            if let Some(next) = self.parts.front_mut() {
                next.gap = true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ring_types::Timestamp;

    use super::*;

    /// A test line. `o` and `e` are the sources, and a final `+` marks a part.
    fn line(text: &'static str) -> LogLine {
        let source = if text.starts_with('o') { LogSource::Stdout } else { LogSource::Stderr };
        LogLine { partial: text.ends_with('+'), ..LogLine::whole(Timestamp(0), source, Bytes::from_static(text.as_bytes())) }
    }

    fn last(wanted: u64, all: &[&'static str]) -> Vec<String> {
        let mut count = LineCounter::default();
        all.iter().map(|text| line(text)).for_each(|line| count.add(line.source, line.partial));
        let mut skip = LineSkipper::new(count.lines().saturating_sub(wanted));
        let mut given = Vec::new();
        for text in all {
            skip.push(line(text), |line| given.push(String::from_utf8(line.line.to_vec()).unwrap()));
        }
        given
    }

    #[test]
    fn the_last_lines_are_whole_lines() {
        let all = ["o1", "o2+", "o2+", "o2", "o3"];
        assert_eq!(last(1, &all), ["o3"]);
        assert_eq!(last(2, &all), ["o2+", "o2+", "o2", "o3"]);
        assert_eq!(last(9, &all), all);
        assert_eq!(last(0, &all), Vec::<String>::new());
    }

    #[test]
    fn a_line_keeps_its_beginning_when_the_other_output_writes_in_between() {
        assert_eq!(last(1, &["o1", "o2+", "e1", "o2"]), ["o2+", "o2"]);
        assert_eq!(last(1, &["o1", "o2+", "e1+", "o2", "e1"]), ["e1+", "e1"]);
    }

    #[test]
    fn a_last_line_without_an_end_counts() {
        assert_eq!(last(1, &["o1", "o2+"]), ["o2+"]);
        assert_eq!(last(2, &["o1", "o2+"]), ["o1", "o2+"]);
    }

    #[test]
    fn a_skipped_line_of_any_length_takes_little_memory() {
        let mut skip = LineSkipper::new(1);
        let part = LogLine { line: Bytes::from(vec![0; 16 << 10]), ..line("o+") };
        for _ in 0..1000 {
            skip.push(part.clone(), |_| panic!("a skipped line must not be returned"));
            assert!(skip.bytes <= MAX_PARTIAL_BYTES && skip.parts.len() <= 64);
        }
    }
}
