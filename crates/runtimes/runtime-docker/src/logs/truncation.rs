//! Detects whether an engine has deleted the beginning of a log. The API does not report this, but the log files show it. The
//! first file is created before the program starts, and rotation only renames it.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use ring_types::{InstanceId, Timestamp};

use super::json_files;
use crate::containers::Containers;

/// The clock of file times advances in ticks of up to this length.
const FILE_CLOCK_TICK_MS: i64 = 10;

/// Whether output after `since` is missing. False when this agent cannot access the log files.
pub(super) async fn is_truncated(containers: &Containers, instance: InstanceId, since: Option<Timestamp>) -> bool {
    if !containers.is_local() {
        return false;
    }
    let Ok(Some(container)) = containers.inspect(instance).await else { return false };
    let started = container.state.and_then(|state| state.started_at).and_then(|at| at.parse::<Timestamp>().ok());
    let (Some(path), Some(started)) = (container.log_path.filter(|path| !path.is_empty()), started) else { return false };
    let since = started.max(since.unwrap_or(started));
    tokio::task::spawn_blocking(move || begins_after(Path::new(&path), since)).await.unwrap_or(false)
}

/// Whether a rotation after `since` has created the oldest log file.
fn begins_after(newest: &Path, since: Timestamp) -> bool {
    let Some((path, created_at)) = oldest(newest).filter(|(_, created_at)| *created_at > since) else { return false };
    // Docker 28 records the start before it creates the first file. That file waits for its first line, while a rotation creates
    // a file for a line that already has its time.
    match json_files::first_time(&path) {
        Some(first_line) => first_line.0 <= created_at.0 + FILE_CLOCK_TICK_MS,
        // Podman has another format.
        None => path.metadata().map_or(true, |file| file.len() > 0),
    }
}

/// The oldest log file and its creation time. Older files have a number as suffix. None for compressed files, which are new files.
fn oldest(path: &Path) -> Option<(PathBuf, Timestamp)> {
    let named = |end: &str| {
        let mut name = path.as_os_str().to_owned();
        name.push(end);
        std::fs::metadata(&name).ok().map(|file| (PathBuf::from(name), file))
    };
    let mut file = named("")?;
    for number in 1.. {
        match named(&format!(".{number}")) {
            Some(older) => file = older,
            None if named(&format!(".{number}.gz")).is_some() => return None,
            None => break,
        }
    }
    let (path, file) = file;
    Some((path, millis(file.created().ok()?)?))
}

fn millis(time: SystemTime) -> Option<Timestamp> {
    i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok().map(Timestamp)
}

#[cfg(test)]
mod tests {
    use std::fs::{rename, write};

    use super::*;

    #[test]
    fn the_file_with_the_highest_number_is_the_oldest() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        assert_eq!(oldest(&path("log")), None);
        write(path("log"), "first").unwrap();
        let (_, created_at) = oldest(&path("log")).unwrap();
        rename(path("log"), path("log.1")).unwrap();
        write(path("log"), "second").unwrap();
        assert_eq!(oldest(&path("log")), Some((path("log.1"), created_at)), "a renamed file keeps its creation time");
        write(path("log.2.gz"), "compressed").unwrap();
        assert_eq!(oldest(&path("log")), None);
    }

    #[test]
    fn a_first_file_that_is_younger_than_the_start_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        write(&path, "").unwrap();
        let (_, created_at) = oldest(&path).unwrap();
        let started = Timestamp(created_at.0 - 2);
        assert!(!begins_after(&path, started), "the program has written nothing");
        for (first_line, is_truncated) in [(created_at.0 + 50, false), (created_at.0 - 1, true)] {
            write(&path, format!("{}\n", serde_json::json!({ "log": "a\n", "time": Timestamp(first_line) }))).unwrap();
            assert_eq!(begins_after(&path, started), is_truncated);
            assert!(!begins_after(&path, created_at), "the deleted output was not requested");
        }
        write(&path, "2026-04-12T13:20:00Z stdout F a line of Podman\n").unwrap();
        assert!(begins_after(&path, started));
    }
}
