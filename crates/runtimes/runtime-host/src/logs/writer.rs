//! Writes the output of an instance to its log files.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ring_runtime::LogSource;
use ring_types::Timestamp;

use super::{FILE_BYTES, FILES, LINE_BYTES, numbers, path, write_line};

/// An empty file beside the log. A loss renames it, which needs no room on the full disk.
const WHOLE: &str = "whole";
const CUT: &str = "cut";

/// Whether a writer of this log has ever dropped output.
pub fn has_lost_output(dir: &Path) -> bool {
    dir.join(CUT).exists()
}

/// Appends to the newest file, and starts the next one when it is full.
pub struct LogWriter {
    dir: PathBuf,
    file: File,
    number: u64,
    written: u64,
    limit: u64,
    /// Output was lost since the last successful write.
    is_losing: bool,
}

impl LogWriter {
    /// Opens the log in a directory, or creates it.
    ///
    /// # Errors
    /// File system errors.
    pub fn open(dir: &Path) -> io::Result<Self> {
        Self::with_limit(dir, FILE_BYTES)
    }

    fn with_limit(dir: &Path, limit: u64) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let number = numbers(dir).last().copied().unwrap_or(1);
        let file = create(dir, number)?;
        let written = file.metadata()?.len();
        if !has_lost_output(dir) {
            File::create(dir.join(WHOLE))?;
        }
        Ok(Self { dir: dir.to_owned(), file, number, written, limit, is_losing: false })
    }

    /// Writes complete lines. When the disk is full, the output is dropped and the log notes the loss later. A log never stops or
    /// slows an instance.
    pub fn write(&mut self, at: Timestamp, lines: &[u8]) {
        self.write_marked(at, lines, &[]);
    }

    /// Like [`Self::write`], but appends a line with data of the driver in the same write. The line does not count as output.
    pub fn write_marked(&mut self, at: Timestamp, lines: &[u8], mark: &[u8]) {
        if lines.is_empty() {
            return;
        }
        let text = [&self.loss_note(at), lines, mark].concat();
        if self.append(&text).is_ok() {
            self.is_losing = false;
        } else {
            self.is_losing = true;
            self.record_loss();
        }
    }

    /// See [`has_lost_output`].
    pub fn record_loss(&self) {
        // The second loss finds no file.
        let _ = fs::rename(self.dir.join(WHOLE), self.dir.join(CUT));
    }

    fn loss_note(&self, at: Timestamp) -> Vec<u8> {
        let mut note = Vec::new();
        if self.is_losing {
            // The failed write may have left an incomplete line.
            note.push(b'\n');
            write_line(&mut note, at, (LogSource::Stderr, false), b"[ring: some output was lost here]");
        }
        note
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.written >= self.limit {
            self.rotate()?;
        }
        self.file.write_all(bytes)?;
        self.written += bytes.len() as u64;
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        self.file = create(&self.dir, self.number + 1)?;
        self.number += 1;
        self.written = 0;
        for old in numbers(&self.dir).into_iter().filter(|number| number + FILES <= self.number) {
            fs::remove_file(path(&self.dir, old))?;
        }
        Ok(())
    }
}

fn create(dir: &Path, number: u64) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path(dir, number))
}

/// Splits output into log lines.
pub struct LineSplitter {
    source: LogSource,
    ends: LineEnding,
    rest: Vec<u8>,
    /// A part of the current line was already returned.
    within_line: bool,
}

/// Line ending of the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineEnding {
    /// A line feed.
    Lf,
    /// A line feed with an optional carriage return before it, as on a serial console.
    CrLf,
}

impl LineSplitter {
    /// Creates a splitter for one output.
    pub fn new(source: LogSource, ends: LineEnding) -> Self {
        Self { source, ends, rest: Vec::new(), within_line: false }
    }

    /// Adds output and returns the completed lines in the format of the log file.
    pub fn push(&mut self, at: Timestamp, bytes: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(bytes.len() + 64);
        for piece in bytes.split_inclusive(|b| *b == b'\n') {
            let (line, ended) = piece.strip_suffix(b"\n").map_or((piece, false), |line| (line, true));
            self.rest.extend_from_slice(line);
            while self.rest.len() > LINE_BYTES {
                let tail = self.rest.split_off(LINE_BYTES);
                self.write_part(&mut out, at, true);
                self.rest = tail;
            }
            if ended {
                if self.ends == LineEnding::CrLf && self.rest.last() == Some(&b'\r') {
                    self.rest.pop();
                }
                self.write_part(&mut out, at, false);
            }
        }
        out
    }

    fn write_part(&mut self, out: &mut Vec<u8>, at: Timestamp, partial: bool) {
        write_line(out, at, (self.source, partial), &self.rest);
        self.rest.clear();
        self.within_line = partial;
    }

    /// Number of bytes in the incomplete line.
    pub fn pending_bytes(&self) -> u64 {
        self.rest.len() as u64
    }

    /// Returns the incomplete line as a part that continues.
    pub fn take_part(&mut self, at: Timestamp) -> Vec<u8> {
        let mut out = Vec::new();
        if !self.rest.is_empty() {
            self.write_part(&mut out, at, true);
        }
        out
    }

    /// Returns the rest after the end of the output.
    pub fn finish(&mut self, at: Timestamp) -> Vec<u8> {
        let mut out = Vec::new();
        if self.within_line || !self.rest.is_empty() {
            self.write_part(&mut out, at, false);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Timestamp = Timestamp(7);

    #[test]
    fn lines_are_whole_or_in_parts_of_the_stated_size() {
        let mut lines = LineSplitter::new(LogSource::Stderr, LineEnding::Lf);
        assert_eq!(lines.push(AT, b"a\nb"), b"7 e a\n");
        assert_eq!(lines.push(AT, b"c\n\n"), b"7 e bc\n7 e \n");
        assert_eq!(LineSplitter::new(LogSource::Stdout, LineEnding::CrLf).push(AT, b"a\r\n\rb\n"), b"7 o a\n7 o \rb\n");
        let long = vec![b'x'; LINE_BYTES + 3];
        let out = lines.push(AT, &long);
        assert!(out.starts_with(b"7 E x") && out.len() == LINE_BYTES + b"7 E \n".len());
        assert_eq!(lines.finish(AT), b"7 e xxx\n");
        assert!(lines.finish(AT).is_empty());
    }

    #[test]
    fn a_part_that_was_given_early_is_followed_by_the_end_of_its_line() {
        let mut lines = LineSplitter::new(LogSource::Stdout, LineEnding::Lf);
        assert!(lines.take_part(AT).is_empty());
        assert!(lines.push(AT, b"prompt: ").is_empty());
        assert_eq!(lines.take_part(AT), b"7 O prompt: \n");
        assert_eq!(lines.push(AT, b"\n"), b"7 o \n");
        lines.push(AT, b"again");
        lines.take_part(AT);
        assert_eq!(lines.finish(AT), b"7 o \n");
    }

    #[test]
    fn a_line_of_exactly_the_limit_is_one_line() {
        let mut lines = LineSplitter::new(LogSource::Stdout, LineEnding::Lf);
        let mut exact = vec![b'x'; LINE_BYTES];
        exact.push(b'\n');
        assert_eq!(lines.push(AT, &exact).split(|b| *b == b'\n').count(), 2);
    }

    #[test]
    fn a_loss_outlasts_later_writes_and_the_writer() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        writer.write(AT, b"7 o kept\n");
        assert!(!has_lost_output(dir.path()));
        let file = std::mem::replace(&mut writer.file, OpenOptions::new().write(true).open("/dev/full").unwrap());
        writer.write(AT, b"7 o lost\n");
        writer.file = file;
        writer.write(AT, b"7 o kept\n");
        drop((writer, LogWriter::open(dir.path()).unwrap()));
        assert!(has_lost_output(dir.path()));
    }

    #[test]
    fn only_the_newest_files_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::with_limit(dir.path(), 10).unwrap();
        for _ in 0..20 {
            writer.write(AT, b"7 o hello\n");
        }
        assert_eq!(numbers(dir.path()), [18, 19, 20]);
    }
}
