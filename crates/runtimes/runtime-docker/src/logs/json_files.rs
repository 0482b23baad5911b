//! Reads the files of Docker's log driver `json-file`. Docker's API sends each line as a message of its own, which is too slow for
//! a search.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead, BufReader, Read, Take};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bollard::container::LogOutput;
use bollard::errors::Error;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use ring_runtime::{LogLine, LogSource, RuntimeError};
use ring_types::{InstanceId, Timestamp};
use serde::Deserialize;
use tokio::task::spawn_blocking;

use crate::config::Engine;
use crate::containers::Containers;

/// Bytes of a file that one step of the blocking thread parses.
const BATCH: usize = 256 << 10;

/// Docker splits lines at 16 KiB, and escapes a byte with at most 6 characters. The rest is for the labels of an entry.
const MAX_ENTRY: u64 = 1 << 20;

const ENTRY_START: &[u8] = br#"{"log":"#;

/// The existing output, without damaged entries. `None` if only the engine can read it: on another host, with another driver, or during a rotation.
pub(super) async fn lines(
    containers: &Containers,
    instance: InstanceId,
) -> Option<BoxStream<'static, Result<LogLine, RuntimeError>>> {
    Some(read(open(containers, instance).await?, instance))
}

/// The same output in the form in which the engine sends it.
pub(super) async fn messages(
    containers: &Containers,
    instance: InstanceId,
) -> Option<BoxStream<'static, Result<LogOutput, Error>>> {
    let files = Files { with_times: true, ..open(containers, instance).await? };
    let output = |LogLine { source, line: message, .. }| match source {
        LogSource::Stdout => LogOutput::StdOut { message },
        LogSource::Stderr => LogOutput::StdErr { message },
    };
    Some(read(files, instance).map_ok(output).map_err(|error| io::Error::other(error.message).into()).boxed())
}

/// Whether the log has an entry at which the engine stops reading, as a power failure can leave it.
pub(super) async fn is_damaged(containers: &Containers, instance: InstanceId) -> bool {
    let Some(mut files) = open(containers, instance).await else { return false };
    spawn_blocking(move || files.find_damage()).await.unwrap_or(false)
}

/// Whether the log of an ended container shows that the engine could not write to it.
pub(crate) async fn has_failed_write(containers: &Containers, instance: InstanceId, started_at: Timestamp) -> bool {
    let Some(files) = open(containers, instance).await else { return false };
    spawn_blocking(move || files.has_failed_write(started_at)).await.unwrap_or(false)
}

async fn open(containers: &Containers, instance: InstanceId) -> Option<Files> {
    if containers.config.engine != Engine::Docker || !containers.is_local() {
        return None;
    }
    let container = containers.inspect(instance).await.ok()??;
    let driver = container.host_config?.log_config?.typ?;
    let path = container.log_path.filter(|_| driver == "json-file")?;
    spawn_blocking(move || Files::open(Path::new(&path))).await.ok()?
}

fn read(files: Files, instance: InstanceId) -> BoxStream<'static, Result<LogLine, RuntimeError>> {
    let batches = stream::try_unfold(files, move |mut files| async move {
        let read = spawn_blocking(move || files.next_batch().map(|batch| batch.map(|batch| (batch, files)))).await;
        let failed = |error| RuntimeError::other(format!("log of instance {instance} failed: {error}"));
        read.map_err(io::Error::other).flatten().map_err(failed)
    });
    batches.map_ok(|batch| stream::iter(batch).map(Ok)).try_flatten().boxed()
}

/// The time of the first entry in a file.
pub(super) fn first_time(path: &Path) -> Option<Timestamp> {
    let mut entry = Vec::new();
    BufReader::new(File::open(path).ok()?.take(MAX_ENTRY)).read_until(b'\n', &mut entry).ok()?;
    Some(parse(&entry)?.at)
}

#[derive(Deserialize)]
struct Entry<'a> {
    #[serde(borrow, default)]
    log: Cow<'a, str>,
    #[serde(borrow, default)]
    stream: Cow<'a, str>,
    time: &'a str,
}

/// The files of one container from the oldest to the newest, each up to its length at the start. They are open, so a later rotation
/// loses no line.
struct Files {
    unread: VecDeque<BufReader<Take<File>>>,
    /// Each line begins with its exact time, and keeps its line break.
    with_times: bool,
    has_damage: bool,
    /// A file ends within an entry.
    is_torn: bool,
    /// The next line follows a damaged entry.
    gap: bool,
}

impl Files {
    fn open(newest: &Path) -> Option<Self> {
        let paths = rotated_paths(newest)?;
        let opened = paths.iter().map(|path| File::open(path).and_then(|file| Ok((file.metadata()?, file))).ok());
        let opened: Vec<(Metadata, File)> = opened.collect::<Option<_>>()?;
        // A rotation between two of these calls would repeat or omit a file.
        let is_same =
            |(path, (before, _)): (&PathBuf, &(Metadata, File))| path.metadata().is_ok_and(|now| now.ino() == before.ino());
        if !paths.iter().zip(&opened).all(is_same) || rotated_paths(newest)? != paths {
            return None;
        }
        Some(Self {
            unread: opened.into_iter().map(|(before, file)| BufReader::new(file.take(before.len()))).collect(),
            with_times: false,
            has_damage: false,
            is_torn: false,
            gap: false,
        })
    }

    fn find_damage(&mut self) -> bool {
        while !self.has_damage && matches!(self.next_batch(), Ok(Some(_))) {}
        self.has_damage
    }

    /// A full disk takes the part of an entry that fits into the last block of the file. An empty file has no such block, but the
    /// attempt changes its time.
    fn has_failed_write(mut self, started_at: Timestamp) -> bool {
        let newest = self.unread.back().and_then(|file| file.get_ref().get_ref().metadata().ok());
        let is_touched = |file: &Metadata| file.mtime() * 1000 + file.mtime_nsec() / 1_000_000 > started_at.0;
        newest.is_some_and(|file| file.len() == 0 && is_touched(&file)) || self.find_damage() || self.is_torn
    }

    fn next_batch(&mut self) -> io::Result<Option<Vec<LogLine>>> {
        let Some(file) = self.unread.front_mut() else { return Ok(None) };
        let (mut lines, mut entry, mut read) = (Vec::new(), Vec::new(), 0);
        while read < BATCH {
            entry.clear();
            read += file.take(MAX_ENTRY).read_until(b'\n', &mut entry)?;
            // Docker is still writing an entry without a line break.
            if entry.last() != Some(&b'\n') && (entry.len() as u64) < MAX_ENTRY {
                self.is_torn |= !entry.is_empty();
                self.unread.pop_front();
                break;
            }
            let parse = if self.with_times { parse_with_time } else { parse };
            let line = parse(&entry).or_else(|| {
                (self.has_damage, self.gap) = (true, true);
                // Lost bytes have no line break, so an intact entry can follow them directly.
                parse(&entry[entry.windows(ENTRY_START.len()).rposition(|bytes| bytes == ENTRY_START)?..])
            });
            lines.extend(line.map(|line| LogLine { gap: std::mem::take(&mut self.gap), ..line }));
        }
        Ok(Some(lines))
    }
}

/// The paths `log.2`, `log.1` and `log`. `None` if a file is compressed, or if a number is missing because Docker is renaming them.
fn rotated_paths(newest: &Path) -> Option<Vec<PathBuf>> {
    let prefix = format!("{}.", newest.file_name()?.to_str()?);
    let mut numbers = Vec::new();
    for entry in fs::read_dir(newest.parent()?).ok()? {
        if let Some(suffix) = entry.ok()?.file_name().to_str().and_then(|name| name.strip_prefix(&prefix)) {
            numbers.push(suffix.parse::<usize>().ok()?);
        }
    }
    let older = (1..=numbers.len()).rev().map(|number| newest.with_file_name(format!("{prefix}{number}")));
    numbers.iter().all(|number| (1..=numbers.len()).contains(number)).then(|| older.chain([newest.to_owned()]).collect())
}

fn parse(entry: &[u8]) -> Option<LogLine> {
    let entry: Entry<'_> = serde_json::from_slice(entry).ok()?;
    let source = if entry.stream == "stderr" { LogSource::Stderr } else { LogSource::Stdout };
    let at: Timestamp = entry.time.parse().ok()?;
    let mut line = Bytes::from(entry.log.into_owned());
    let partial = line.last() != Some(&b'\n');
    line.truncate(line.len() - usize::from(!partial));
    Some(LogLine { partial, ..LogLine::whole(at, source, line) })
}

/// The file omits the zeros at the end of a time, and the engine sends all nine digits.
fn parse_with_time(bytes: &[u8]) -> Option<LogLine> {
    let entry: Entry<'_> = serde_json::from_slice(bytes).ok()?;
    let time = entry.time.strip_suffix('Z')?;
    let (seconds, fraction) = time.split_once('.').unwrap_or((time, ""));
    Some(LogLine { line: format!("{seconds}.{fraction:0<9}Z {}", entry.log).into(), ..parse(bytes)? })
}

#[cfg(test)]
mod tests {
    use std::fs::{rename, write};

    use super::*;

    fn entry(text: &str) -> String {
        format!("{}\n", serde_json::json!({ "log": text, "stream": "stdout", "time": "2026-04-12T13:20:00.123456789Z" }))
    }

    /// The lines, and whether an error follows them.
    fn read_all(mut files: Files) -> (Vec<Bytes>, bool) {
        let mut lines = Vec::new();
        loop {
            match files.next_batch() {
                Ok(Some(batch)) => lines.extend(batch.into_iter().map(|line| line.line)),
                end => return (lines, end.is_err()),
            }
        }
    }

    #[test]
    fn an_entry_has_a_time_a_source_and_a_line_or_a_part() {
        let line = parse(br#"{"log":"a \"b\" \u003c\n","stream":"stderr","attrs":{"k":"v"},"time":"2026-04-12T13:20:00.1239Z"}"#)
            .unwrap();
        let at = "2026-04-12T13:20:00.123Z".parse().unwrap();
        assert_eq!(line, LogLine::whole(at, LogSource::Stderr, Bytes::from_static(b"a \"b\" <")));
        assert!(parse(entry("half").as_bytes()).is_some_and(|part| part.partial && part.line == "half"));
    }

    #[test]
    fn the_files_are_read_in_order_and_as_they_were_at_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        let many: Vec<_> = (0..10_000).map(|number| number.to_string()).collect();
        write(path("log.2"), many.iter().map(|text| entry(&format!("{text}\n"))).collect::<String>()).unwrap();
        write(path("log.1"), entry("middle\n")).unwrap();
        write(path("log"), entry("last\n") + r#"{"log":"unfinis"#).unwrap();
        let files = Files::open(&path("log")).unwrap();
        rename(path("log.1"), path("log.2")).unwrap();
        assert!(Files::open(&path("log")).is_none(), "a rotation is in progress");
        rename(path("log"), path("log.1")).unwrap();
        write(path("log"), entry("later\n")).unwrap();
        let expected = many.into_iter().chain(["middle", "last"].map(str::to_owned)).map(Bytes::from).collect();
        assert_eq!(read_all(files), (expected, false));
        write(path("log.3.gz"), "").unwrap();
        assert!(Files::open(&path("log")).is_none(), "only Docker reads compressed files");
    }

    #[test]
    fn a_failed_write_leaves_a_part_of_an_entry_or_the_time_of_an_empty_file() {
        let dir = tempfile::tempdir().unwrap();
        let (path, now) = (dir.path().join("log"), ring_runtime::now());
        let (earlier, later) = (Timestamp(now.0 - 60_000), Timestamp(now.0 + 60_000));
        let cases = [
            (entry("whole\n"), earlier, false),
            (entry("whole\n") + r#"{"log":"cut"#, earlier, true),
            (r#"{"log":"cut"#.to_owned() + &entry("whole\n"), earlier, true),
            (String::new(), earlier, true),
            (String::new(), later, false),
        ];
        for (content, started_at, has_failed) in cases {
            write(&path, &content).unwrap();
            assert_eq!(Files::open(&path).unwrap().has_failed_write(started_at), has_failed, "{content}");
        }
    }

    #[test]
    fn the_lines_after_a_damaged_entry_follow_a_gap() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        for damage in ["\0\0\0\n".to_owned(), "\0".repeat(300), "\0".repeat(3 << 20), r#"{"log":"cut"#.to_owned()] {
            write(&path, entry("first\n") + &damage + &entry("second\n") + &entry("third\n")).unwrap();
            assert_eq!(read_all(Files::open(&path).unwrap()), (["first", "second", "third"].map(Bytes::from).to_vec(), false));
            let mut files = Files::open(&path).unwrap();
            let lines = std::iter::from_fn(|| files.next_batch().unwrap()).flatten();
            assert_eq!(lines.map(|line| line.gap).collect::<Vec<_>>(), [false, true, false]);
        }
    }
}
