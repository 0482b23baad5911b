//! A log that stores how much of each output it contains.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use ring_runtime_host::logs::{LogWriter, numbers, path};
use ring_types::Timestamp;

/// A log with its last mark.
pub(crate) struct MarkedLog {
    log: LogWriter,
    offsets: LogOffsets,
}

/// Offset up to which the log contains each output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogOffsets {
    pub(crate) stdout: u64,
    pub(crate) stderr: u64,
}

impl MarkedLog {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let numbers = numbers(dir);
        let (offsets, whole) = read_offsets(dir, &numbers)?;
        if let (Some(newest), Some(whole)) = (numbers.last(), whole) {
            // An interrupted write can leave bytes after the last mark. The guest sends this output again.
            OpenOptions::new().write(true).open(path(dir, *newest))?.set_len(whole)?;
        }
        Ok(Self { log: LogWriter::open(dir)?, offsets })
    }

    pub(crate) fn offsets(&self) -> LogOffsets {
        self.offsets
    }

    pub(crate) fn record_loss(&self) {
        self.log.record_loss();
    }

    /// Writes complete lines and their mark.
    pub(crate) fn write(&mut self, at: Timestamp, lines: &[u8], offsets: LogOffsets) {
        self.offsets = offsets;
        let mark = format!("{} m {} {}\n", at.0, offsets.stdout, offsets.stderr);
        self.log.write_marked(at, lines, mark.as_bytes());
    }
}

/// Returns the last mark, and the offset after the last complete write in the newest file. This offset is None if the file has no
/// mark.
fn read_offsets(dir: &Path, numbers: &[u64]) -> io::Result<(LogOffsets, Option<u64>)> {
    for number in numbers.iter().rev() {
        let text = fs::read(path(dir, *number))?;
        let mut end = 0;
        let mut last = None;
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            end += line.len() as u64;
            if let Some(offsets) = line.strip_suffix(b"\n").and_then(parse_mark) {
                last = Some((offsets, end));
            }
        }
        if let Some((offsets, end)) = last {
            return Ok((offsets, (Some(number) == numbers.last()).then_some(end)));
        }
    }
    // Without a mark, the guest sends all output again.
    Ok((LogOffsets::default(), (!numbers.is_empty()).then_some(0)))
}

fn parse_mark(line: &[u8]) -> Option<LogOffsets> {
    let words: Vec<&str> = std::str::from_utf8(line).ok()?.split(' ').collect();
    let [at, "m", stdout, stderr] = words.as_slice() else { return None };
    at.parse::<i64>().ok()?;
    Some(LogOffsets { stdout: stdout.parse().ok()?, stderr: stderr.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    const AT: Timestamp = Timestamp(7);

    #[test]
    fn writing_resumes_after_the_last_mark() {
        let dir = tempfile::tempdir().unwrap();
        let first = LogOffsets { stdout: 6, stderr: 0 };
        let mut writer = MarkedLog::open(dir.path()).unwrap();
        writer.write(AT, b"7 o hello\n", first);
        let mut file = OpenOptions::new().append(true).open(path(dir.path(), 1)).unwrap();
        file.write_all(b"7 e cut off in the mid").unwrap();
        let mut writer = MarkedLog::open(dir.path()).unwrap();
        assert_eq!(writer.offsets(), first);
        writer.write(AT, b"7 e again\n", LogOffsets { stderr: 6, ..first });
        let text = fs::read_to_string(path(dir.path(), 1)).unwrap();
        assert_eq!(text, "7 o hello\n7 m 6 0\n7 e again\n7 m 6 6\n");
    }

    #[test]
    fn a_mark_is_found_in_an_older_file() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(path(dir.path(), 3), "7 o a\n7 m 2 0\n").unwrap();
        fs::write(path(dir.path(), 4), "").unwrap();
        assert_eq!(MarkedLog::open(dir.path()).unwrap().offsets(), LogOffsets { stdout: 2, stderr: 0 });
        assert_eq!(fs::read_to_string(path(dir.path(), 3)).unwrap(), "7 o a\n7 m 2 0\n");
    }
}
