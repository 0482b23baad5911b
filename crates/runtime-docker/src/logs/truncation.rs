//! Detects whether an engine has deleted the beginning of a log. The API does not report this, but the log files show it. The
//! first file is created before the container starts, and rotation only renames it.

use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use ring_types::{InstanceId, Timestamp};

use crate::containers::Containers;

/// Whether output after `since` is missing. False when this agent cannot access the log files.
pub(super) async fn is_truncated(containers: &Containers, instance: InstanceId, since: Option<Timestamp>) -> bool {
    if !containers.is_local() {
        return false;
    }
    let Ok(Some(container)) = containers.inspect(instance).await else { return false };
    let started = container.state.and_then(|state| state.started_at).and_then(|at| at.parse::<Timestamp>().ok());
    let (Some(path), Some(started)) = (container.log_path.filter(|path| !path.is_empty()), started) else { return false };
    let oldest = tokio::task::spawn_blocking(move || oldest(Path::new(&path))).await;
    oldest.ok().flatten().is_some_and(|created_at| created_at > started.max(since.unwrap_or(started)))
}

/// Creation time of the oldest log file. Older files have a number as suffix. None for compressed files, which are new files.
fn oldest(path: &Path) -> Option<Timestamp> {
    let named = |end: &str| {
        let mut name = path.as_os_str().to_owned();
        name.push(end);
        std::fs::metadata(name).ok()
    };
    let mut file = named("")?;
    for number in 1.. {
        match named(&format!(".{number}")) {
            Some(older) => file = older,
            None if named(&format!(".{number}.gz")).is_some() => return None,
            None => break,
        }
    }
    millis(file.created().ok()?)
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
        let first = oldest(&path("log"));
        assert!(first.is_some());
        rename(path("log"), path("log.1")).unwrap();
        write(path("log"), "second").unwrap();
        assert_eq!(oldest(&path("log")), first, "a renamed file keeps its creation time");
        write(path("log.2.gz"), "compressed").unwrap();
        assert_eq!(oldest(&path("log")), None);
    }
}
