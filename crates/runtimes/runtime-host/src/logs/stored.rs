//! Selects the requested lines of the stored output and reads them in small portions.

use std::collections::VecDeque;
use std::io;
use std::path::Path;

use ring_runtime::{LineSkipper, LogLine, LogRequest};
use ring_types::Timestamp;

use super::reader::Reader;

/// Number of bytes to read at a time.
const CHUNK: usize = 64 * 1024;

/// Iterator over the stored output of an instance. It reads on demand.
pub struct StoredLines {
    reader: Reader,
    since: Option<Timestamp>,
    skip: LineSkipper,
    ready: VecDeque<LogLine>,
}

impl StoredLines {
    /// Opens the output at the first requested line.
    ///
    /// # Errors
    /// File system errors.
    pub fn open(dir: &Path, request: LogRequest) -> io::Result<Self> {
        let reader = Reader::open(dir, request.follow)?;
        let skip = match request.tail {
            Some(tail) => reader.count(request.since)?.saturating_sub(tail),
            None => 0,
        };
        Ok(Self { reader, since: request.since, skip: LineSkipper::new(skip), ready: VecDeque::new() })
    }

    /// Reads more lines when none are buffered. Returns false at the end of the output.
    ///
    /// # Errors
    /// File system errors.
    pub(super) fn fill(&mut self) -> io::Result<bool> {
        let (since, ready) = (self.since, &mut self.ready);
        let mut read = 0;
        while ready.is_empty() || read < CHUNK {
            let Some(line) = self.reader.next()? else { return Ok(false) };
            read += line.line.len() + size_of::<LogLine>();
            if since.is_none_or(|since| line.at >= since) {
                self.skip.push(line, |line| ready.push_back(line));
            }
        }
        Ok(true)
    }

    /// Whether no lines are buffered.
    pub(super) fn is_empty(&self) -> bool {
        self.ready.is_empty()
    }

    /// Removes and returns the next buffered line.
    pub(super) fn pop(&mut self) -> Option<LogLine> {
        self.ready.pop_front()
    }
}

impl Iterator for StoredLines {
    type Item = io::Result<LogLine>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ready.is_empty()
            && let Err(error) = self.fill()
        {
            return Some(Err(error));
        }
        self.pop().map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::write;

    use super::super::path;
    use super::*;

    #[test]
    fn tail_and_since_select_lines() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 1), "1 o a\n2 O b\n2 o b\n3 o c\n").unwrap();
        let of = |tail, since: Option<i64>| {
            let request = LogRequest { tail, since: since.map(Timestamp), follow: false };
            let lines = StoredLines::open(dir.path(), request).unwrap().map(Result::unwrap);
            lines.map(|line| String::from_utf8(line.line.to_vec()).unwrap()).collect::<String>()
        };
        assert_eq!(of(Some(2), None), "bbc");
        assert_eq!(of(None, Some(3)), "c");
        assert_eq!(of(Some(0), None), "");
        assert_eq!(of(Some(9), Some(2)), "bbc");
        assert_eq!(of(Some(1), Some(2)), "c");
    }

    #[test]
    fn a_gap_counts_when_older_lines_were_wanted() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 7), "1 o a\n2 o b\n").unwrap();
        let first = |tail, since: Option<i64>| {
            let request = LogRequest { tail, since: since.map(Timestamp), follow: false };
            StoredLines::open(dir.path(), request).unwrap().next().unwrap().unwrap().gap
        };
        assert!(first(None, None) && first(Some(3), None));
        assert!(!first(Some(1), None) && !first(None, Some(2)));
    }

    #[test]
    fn much_output_is_read_in_small_amounts() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 1), "1 o some text\n".repeat(100_000)).unwrap();
        let mut stored = StoredLines::open(dir.path(), LogRequest::default()).unwrap();
        let (mut lines, mut most) = (0, 0);
        while stored.next().is_some() {
            (lines, most) = (lines + 1, most.max(stored.ready.len()));
        }
        assert_eq!(lines, 100_000);
        assert!(most * size_of::<LogLine>() <= CHUNK, "{most} lines at once");
    }
}
