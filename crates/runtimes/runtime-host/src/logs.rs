//! Output of an instance, stored in numbered files of limited size.
//!
//! Each line of output is one line of a file: `<milliseconds since 1970> <source> <bytes>`. The source is `o` for standard output
//! and `e` for standard error. `O` and `E` mark a part of a line that continues. The newest [`FILES`] files of about
//! [`FILE_BYTES`] are kept, so at least the last 20 MiB of such lines are available. Files are never renamed, so that readers can
//! follow the numbers. Readers skip lines in other formats, which drivers use for their own data.

mod follow;
mod reader;
mod stored;
mod writer;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use ring_runtime::{LogLine, LogSource};
use ring_types::Timestamp;

pub use follow::stream;
pub use stored::StoredLines;
pub use writer::{LineEnding, LineSplitter, LogWriter, has_lost_output};

/// File size at which the next file starts.
pub const FILE_BYTES: u64 = 10 * 1024 * 1024;

/// Number of kept files.
pub const FILES: u64 = 3;

/// Longer lines are split into parts of this size.
pub const LINE_BYTES: usize = 16 * 1024;

/// Path of the file with this number.
pub fn path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:08}.log"))
}

/// Sorted numbers of the existing files. The first file of an instance has the number 1.
pub fn numbers(dir: &Path) -> Vec<u64> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let number = |name: &str| name.strip_suffix(".log")?.parse().ok();
    let mut numbers: Vec<u64> = entries.filter_map(|entry| number(entry.file_name().to_str()?)).collect();
    numbers.sort_unstable();
    numbers
}

fn write_line(into: &mut Vec<u8>, at: Timestamp, (source, partial): (LogSource, bool), line: &[u8]) {
    let mark = match (source, partial) {
        (LogSource::Stdout, false) => b'o',
        (LogSource::Stdout, true) => b'O',
        (LogSource::Stderr, false) => b'e',
        (LogSource::Stderr, true) => b'E',
    };
    into.extend_from_slice(at.0.to_string().as_bytes());
    into.extend_from_slice(&[b' ', mark, b' ']);
    into.extend_from_slice(line);
    into.push(b'\n');
}

/// Parses a line without its line end. None for other formats, such as a line that a full disk truncated.
fn parse_line(text: &[u8]) -> Option<LogLine> {
    let space = text.iter().position(|b| *b == b' ')?;
    let at: i64 = std::str::from_utf8(&text[..space]).ok()?.parse().ok()?;
    let (source, partial) = match text.get(space + 1)? {
        b'o' => (LogSource::Stdout, false),
        b'O' => (LogSource::Stdout, true),
        b'e' => (LogSource::Stderr, false),
        b'E' => (LogSource::Stderr, true),
        _ => return None,
    };
    let line = text.get(space + 3..)?;
    let whole = || LogLine::whole(Timestamp(at), source, Bytes::copy_from_slice(line));
    (text[space + 2] == b' ').then(|| LogLine { partial, ..whole() })
}
