//! Reads the log files of an instance line by line.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Take};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use ring_runtime::{LineCounter, LogLine};
use ring_types::Timestamp;

use super::{numbers, parse_line, path};

const BUFFER: usize = 64 * 1024;

/// A position in the output of an instance.
pub(super) struct Reader {
    dir: PathBuf,
    /// Number of the newest opened file.
    newest: u64,
    /// The current file and the following ones. They stay open, so that rotation cannot remove unread output.
    files: VecDeque<BufReader<Take<File>>>,
    /// Also read output that is written after opening.
    follow: bool,
    /// Beginning of an incomplete line.
    text: Vec<u8>,
    /// A file was removed before it was read.
    gap: bool,
}

impl Reader {
    /// Opens the log at its oldest line.
    ///
    /// # Errors
    /// File system errors.
    pub(super) fn open(dir: &Path, follow: bool) -> io::Result<Self> {
        let mut reader = Self { dir: dir.to_owned(), newest: 0, files: VecDeque::new(), follow, text: Vec::new(), gap: false };
        reader.open_newer()?;
        Ok(reader)
    }

    /// Opens new files. Returns false when there are none.
    fn open_newer(&mut self) -> io::Result<bool> {
        let before = self.files.len();
        for number in numbers(&self.dir).into_iter().filter(|number| *number > self.newest).collect::<Vec<_>>() {
            let file = match File::open(path(&self.dir, number)) {
                Ok(file) => file,
                // The file was removed after the listing. The number of the next file shows the gap.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            self.gap |= number > self.newest + 1;
            self.newest = number;
            let length = if self.follow { u64::MAX } else { file.metadata()?.len() };
            self.files.push_back(BufReader::with_capacity(BUFFER, file.take(length)));
        }
        Ok(self.files.len() > before)
    }

    /// The next line or part of a line. None at the end of the output.
    ///
    /// # Errors
    /// File system errors.
    pub(super) fn next(&mut self) -> io::Result<Option<LogLine>> {
        loop {
            if let Some(file) = self.files.front_mut() {
                file.read_until(b'\n', &mut self.text)?;
                if self.text.last() == Some(&b'\n') {
                    let line = parse_line(&self.text[..self.text.len() - 1]);
                    self.text.clear();
                    if let Some(line) = line {
                        return Ok(Some(LogLine { gap: std::mem::take(&mut self.gap), ..line }));
                    }
                    continue;
                }
            }
            if self.files.len() > 1 {
                // A file is complete before the next one is created. An incomplete last line was truncated by a full disk.
                self.files.pop_front();
                self.text.clear();
            } else if !self.follow || !self.open_newer()? {
                return Ok(None);
            }
            // The last file may have grown before the next one was created, so it is read again.
        }
    }

    /// Number of lines since a time. Does not move the position.
    ///
    /// # Errors
    /// File system errors.
    pub(super) fn count(&self, since: Option<Timestamp>) -> io::Result<u64> {
        let mut count = LineCounter::default();
        let mut text = Vec::new();
        for file in &self.files {
            let take = file.get_ref();
            let end = take.get_ref().metadata()?.len().min(take.limit());
            let mut file = BufReader::with_capacity(BUFFER, FileRange { file: take.get_ref(), offset: 0, end });
            while file.read_until(b'\n', &mut text)? > 0 {
                let line = text.strip_suffix(b"\n").and_then(parse_line);
                if let Some(line) = line.filter(|line| since.is_none_or(|since| line.at >= since)) {
                    count.add(line.source, line.partial);
                }
                text.clear();
            }
        }
        Ok(count.lines())
    }
}

/// Reads a range of a file without moving the file position.
struct FileRange<'a> {
    file: &'a File,
    offset: u64,
    end: u64,
}

impl Read for FileRange<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.end - self.offset).unwrap_or(usize::MAX).min(buffer.len());
        let read = self.file.read_at(&mut buffer[..left], self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{remove_file, write};

    use ring_runtime::LogSource;

    use super::*;

    fn texts(reader: &mut Reader) -> Vec<String> {
        let lines = std::iter::from_fn(|| reader.next().unwrap());
        lines.map(|line| String::from_utf8(line.line.to_vec()).unwrap()).collect()
    }

    #[test]
    fn reading_goes_from_file_to_file_and_waits_for_the_end_of_a_line() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 1), "1 o a\ngarbage\n2 e b\n").unwrap();
        write(path(dir.path(), 2), "3 O c\n4 o half").unwrap();
        let mut reader = Reader::open(dir.path(), true).unwrap();
        assert_eq!(texts(&mut reader), ["a", "b", "c"]);
        let mut file = File::options().append(true).open(path(dir.path(), 2)).unwrap();
        io::Write::write_all(&mut file, b" done\n").unwrap();
        write(path(dir.path(), 3), "5 o next\n").unwrap();
        assert_eq!(texts(&mut reader), ["half done", "next"]);
    }

    #[test]
    fn a_line_has_its_source_and_partial_flag() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 1), "1 O a\n1 E b\n1 o c\n1 e d\n").unwrap();
        let mut reader = Reader::open(dir.path(), false).unwrap();
        let found: Vec<_> = std::iter::from_fn(|| reader.next().unwrap()).map(|line| (line.source, line.partial)).collect();
        let (out, error) = (LogSource::Stdout, LogSource::Stderr);
        assert_eq!(found, [(out, true), (error, true), (out, false), (error, false)]);
    }

    #[test]
    fn files_that_are_removed_are_read_to_the_end_when_they_were_open() {
        let dir = tempfile::tempdir().unwrap();
        (1..=2).for_each(|number| write(path(dir.path(), number), format!("1 o {number}\n")).unwrap());
        let mut reader = Reader::open(dir.path(), true).unwrap();
        (1..=2).for_each(|number| remove_file(path(dir.path(), number)).unwrap());
        write(path(dir.path(), 5), "1 o 5\n1 o 6\n").unwrap();
        let gaps: Vec<_> = std::iter::from_fn(|| reader.next().unwrap()).map(|line| (line.line, line.gap)).collect();
        let line = |text: &'static str, gap| (bytes::Bytes::from(text), gap);
        assert_eq!(gaps, [line("1", false), line("2", false), line("5", true), line("6", false)]);
    }

    #[test]
    fn a_reader_that_does_not_follow_ends_although_more_is_written() {
        let dir = tempfile::tempdir().unwrap();
        write(path(dir.path(), 1), "1 o a\n").unwrap();
        let mut reader = Reader::open(dir.path(), false).unwrap();
        write(path(dir.path(), 1), "1 o a\n1 o b\n").unwrap();
        write(path(dir.path(), 2), "1 o c\n").unwrap();
        assert_eq!(reader.count(None).unwrap(), 1);
        assert_eq!(texts(&mut reader), ["a"]);
    }
}
