//! Writes both outputs of an instance to its log, each byte once.
//!
//! Offsets count the bytes of both outputs together, as in the guest. Each write also stores the offset up to which the output is
//! in the log. So a restarted agent continues at this offset.

use std::io;
use std::path::Path;

use ring_runtime::LogSource;
use ring_runtime_host::logs::{LineEnding, LineSplitter};
use ring_types::Timestamp;

use super::marked::{LogOffsets, MarkedLog};

/// If this many bytes follow an incomplete line, its beginning is written to the log. Until then, the later output cannot be
/// acknowledged.
const MAX_PENDING: u64 = 256 * 1024;

struct Stream {
    lines: LineSplitter,
    /// Offset up to which the log contained this output when it was opened.
    logged: u64,
    /// Offset of the current incomplete line.
    pending_start: Option<u64>,
}

/// The open log of an instance.
pub(crate) struct Journal {
    writer: MarkedLog,
    stdout: Stream,
    stderr: Stream,
    /// Offset after all received output.
    next: u64,
}

impl Stream {
    fn new(source: LogSource, ends: LineEnding, known: u64) -> Self {
        Self { lines: LineSplitter::new(source, ends), logged: known, pending_start: None }
    }

    /// Adds the bytes at offset `at`. Returns the lines that are now complete.
    fn push(&mut self, now: Timestamp, at: u64, bytes: &[u8]) -> Vec<u8> {
        let text = self.lines.push(now, bytes);
        let waiting = self.lines.pending_bytes();
        if waiting <= bytes.len() as u64 {
            // The incomplete line consists only of these bytes.
            self.pending_start = (waiting > 0).then(|| at + bytes.len() as u64 - waiting);
        }
        text
    }

    /// Returns the beginning of the incomplete line.
    fn take_partial(&mut self, now: Timestamp) -> Vec<u8> {
        self.pending_start = None;
        self.lines.take_part(now)
    }

    fn finish(&mut self, now: Timestamp) -> Vec<u8> {
        self.pending_start = None;
        self.lines.finish(now)
    }
}

impl Journal {
    /// Opens or creates a log, and continues at its end.
    pub(crate) fn open(dir: &Path, ends: LineEnding) -> io::Result<Self> {
        let writer = MarkedLog::open(dir)?;
        let LogOffsets { stdout, stderr } = writer.offsets();
        Ok(Self {
            writer,
            stdout: Stream::new(LogSource::Stdout, ends, stdout),
            stderr: Stream::new(LogSource::Stderr, ends, stderr),
            next: stdout.min(stderr),
        })
    }

    /// Adds output at this offset. Repeated bytes are skipped. For missing bytes, a note with their number is added.
    pub(crate) fn append(&mut self, now: Timestamp, source: LogSource, offset: u64, bytes: &[u8]) {
        let end = offset + bytes.len() as u64;
        let missing = offset.saturating_sub(self.next);
        if missing > 0 {
            self.writer.record_loss();
            self.finish(now);
            self.add_note(now, &format!("{missing} bytes of output are missing"));
        }
        let seen = self.next;
        let stream = self.stream(source);
        let from = seen.max(stream.logged).max(offset);
        let fresh = usize::try_from(from - offset).ok().and_then(|skip| bytes.get(skip..)).unwrap_or_default();
        let text = if fresh.is_empty() { Vec::new() } else { stream.push(now, from, fresh) };
        self.next = self.next.max(end);
        self.write(now, &text);
        self.flush_long_lines(now);
    }

    /// Adds a line of ring itself.
    pub(crate) fn add_note(&mut self, now: Timestamp, message: &str) {
        let mut lines = LineSplitter::new(LogSource::Stderr, LineEnding::Lf);
        let text = lines.push(now, format!("[ring: {message}]\n").as_bytes());
        self.write(now, &text);
    }

    /// Writes incomplete lines, because the output ends or has a gap.
    pub(crate) fn finish(&mut self, now: Timestamp) {
        let mut text = self.stdout.finish(now);
        text.extend(self.stderr.finish(now));
        self.write(now, &text);
    }

    /// Returns the offset before which all output is in the log.
    pub(crate) fn written(&self) -> u64 {
        let offsets = self.offsets();
        offsets.stdout.min(offsets.stderr)
    }

    fn flush_long_lines(&mut self, now: Timestamp) {
        let next = self.next;
        let mut text = Vec::new();
        for stream in [&mut self.stdout, &mut self.stderr] {
            if stream.pending_start.is_some_and(|held| next - held > MAX_PENDING) {
                text.extend(stream.take_partial(now));
            }
        }
        self.write(now, &text);
    }

    fn offsets(&self) -> LogOffsets {
        let of = |stream: &Stream| stream.pending_start.unwrap_or(self.next).max(stream.logged);
        LogOffsets { stdout: of(&self.stdout), stderr: of(&self.stderr) }
    }

    fn write(&mut self, now: Timestamp, text: &[u8]) {
        let offsets = self.offsets();
        self.writer.write(now, text, offsets);
    }

    fn stream(&mut self, source: LogSource) -> &mut Stream {
        match source {
            LogSource::Stdout => &mut self.stdout,
            LogSource::Stderr => &mut self.stderr,
        }
    }
}

#[cfg(test)]
mod tests {
    use ring_runtime::LogRequest;
    use ring_runtime::LogSource::{Stderr, Stdout};

    use super::*;

    const AT: Timestamp = Timestamp(7);

    fn told(dir: &Path) -> Vec<String> {
        let lines = ring_runtime_host::logs::StoredLines::open(dir, LogRequest::default()).unwrap();
        lines.map(|line| String::from_utf8(line.unwrap().line.to_vec()).unwrap()).collect()
    }

    #[test]
    fn duplicate_output_is_written_once() {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(dir.path(), LineEnding::Lf).unwrap();
        journal.append(AT, Stdout, 0, b"one\ntw");
        journal.append(AT, Stdout, 4, b"two\n");
        journal.append(AT, Stdout, 0, b"one\n");
        assert_eq!(told(dir.path()), ["one", "two"]);
    }

    /// After a restart, the guest sends the output again from the offset in the log.
    #[test]
    fn a_log_that_is_opened_again_continues_where_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let all = [(Stderr, 0, &b"oh\n"[..]), (Stdout, 3, b"one\nha"), (Stderr, 9, b"no\n"), (Stdout, 12, b"lf\n")];
        let mut journal = Journal::open(dir.path(), LineEnding::Lf).unwrap();
        for (source, offset, bytes) in &all[..3] {
            journal.append(AT, *source, *offset, bytes);
        }
        assert_eq!(journal.written(), 7, "an incomplete line is not in the log");
        let mut journal = Journal::open(dir.path(), LineEnding::Lf).unwrap();
        assert_eq!(journal.written(), 7);
        journal.append(AT, Stdout, 7, b"ha");
        for (source, offset, bytes) in &all[2..] {
            journal.append(AT, *source, *offset, bytes);
        }
        assert_eq!(told(dir.path()), ["oh", "one", "no", "half"]);
        assert_eq!(journal.written(), 15);
    }

    #[test]
    fn missing_output_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(dir.path(), LineEnding::Lf).unwrap();
        journal.append(AT, Stdout, 0, b"half");
        journal.append(AT, Stdout, 14, b"on\n");
        assert_eq!(told(dir.path()), ["half", "[ring: 10 bytes of output are missing]", "on"]);
        assert_eq!(journal.written(), 17);
    }

    #[test]
    fn a_line_without_an_end_does_not_block_the_other_output_for_ever() {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = Journal::open(dir.path(), LineEnding::Lf).unwrap();
        journal.append(AT, Stdout, 0, b"prompt: ");
        let line = [b'x'; 1024].iter().copied().chain(*b"\n").collect::<Vec<_>>();
        let mut at = 8;
        while at < 2 * MAX_PENDING {
            journal.append(AT, Stderr, at, &line);
            at += line.len() as u64;
            assert!(
                at - journal.written() <= MAX_PENDING + 1025,
                "received {at} bytes, but only {} are in the log",
                journal.written()
            );
        }
        assert!(told(dir.path()).contains(&"prompt: ".to_owned()));
    }
}
