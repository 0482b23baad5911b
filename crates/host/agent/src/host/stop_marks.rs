//! The times at which the host and its engine began to stop, also while no agent ran.
//!
//! Units of systemd create an empty file `start.*` when the host or the engine runs, and a file `stop.*` before it stops. An exit
//! after a start mark and before the next stop mark is therefore the own end of the program.
//! A step of the clock can change this order, so a further stop mark names the containers that still ran.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use ring_types::{InstanceId, Timestamp};

/// The number of marks that stay in a folder.
const KEPT: usize = 100;

/// The subject of a folder of marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Watched {
    Host,
    /// Docker.
    Engine,
}

impl Watched {
    /// The folder of the marks, below the directory of the agent.
    pub fn dir(self, agent_dir: &Path) -> PathBuf {
        agent_dir.join("stop-marks").join(match self {
            Self::Host => "host",
            Self::Engine => "engine",
        })
    }
}

pub(crate) struct StopMarks {
    agent_dir: PathBuf,
    opened_at: Timestamp,
}

impl StopMarks {
    pub(crate) fn open(agent_dir: &Path) -> Self {
        for watched in [Watched::Host, Watched::Engine] {
            for (.., path) in marks(&watched.dir(agent_dir)).into_iter().rev().skip(KEPT) {
                let _ = fs::remove_file(path);
            }
        }
        Self { agent_dir: agent_dir.to_owned(), opened_at: ring_runtime::now() }
    }

    /// Whether the last mark before `at` is a start mark. None without one. None also for an exit during this run of the agent: a
    /// signal directly to the engine stops its containers before any mark says so, and the agent sees that stop itself.
    pub(crate) async fn ran_at(&self, watched: Watched, at: Timestamp) -> Option<bool> {
        let dir = (at < self.opened_at).then_some(watched.dir(&self.agent_dir))?;
        let all = tokio::task::spawn_blocking(move || marks(&dir)).await.ok()?;
        all.into_iter().rev().find(|(time, ..)| *time <= at).map(|(_, is_stop, _)| !is_stop)
    }

    /// Whether the engine had `live-restore` at its last stop before `at`.
    pub(crate) async fn had_live_restore(&self, at: Timestamp) -> bool {
        let dir = Watched::Engine.dir(&self.agent_dir);
        let last = move || fs::read_to_string(marks(&dir).into_iter().rfind(|(time, ..)| *time <= at)?.2).ok();
        tokio::task::spawn_blocking(last).await.ok().flatten().is_some_and(|text| text.trim() == "live-restore=true")
    }

    /// Whether the container of an instance still ran at a stop that ends containers.
    pub(crate) async fn names(&self, watched: Watched, instance: InstanceId) -> bool {
        let (dir, id) = (watched.dir(&self.agent_dir), instance.to_string());
        let search = move || marks(&dir).iter().any(|(.., path)| fs::read_to_string(path).is_ok_and(|text| text.contains(&id)));
        tokio::task::spawn_blocking(search).await.unwrap_or(false)
    }
}

/// The time of each mark, whether it is a stop mark, and its path. The oldest comes first.
fn marks(dir: &Path) -> Vec<(Timestamp, bool, PathBuf)> {
    let read = |entry: fs::DirEntry| {
        let time: SystemTime = entry.metadata().ok()?.modified().ok()?;
        let time = Timestamp(i64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?);
        Some((time, !entry.file_name().to_string_lossy().starts_with("start."), entry.path()))
    };
    let mut all: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().filter_map(read).collect();
    all.sort();
    all
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn the_last_mark_before_an_exit_decides() {
        let agent_dir = tempfile::tempdir().unwrap();
        let dir = Watched::Engine.dir(agent_dir.path());
        fs::create_dir_all(&dir).unwrap();
        for (name, second) in [("start.a", 10), ("stop.b", 20), ("start.c", 30)] {
            fs::File::create(dir.join(name)).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }
        let marks = StopMarks::open(agent_dir.path());
        for (second, expected) in [(5, None), (15, Some(true)), (20, Some(false)), (35, Some(true))] {
            assert_eq!(marks.ran_at(Watched::Engine, Timestamp(second * 1000)).await, expected);
        }
        assert_eq!(marks.ran_at(Watched::Host, Timestamp(15_000)).await, None);
        assert_eq!(marks.ran_at(Watched::Engine, ring_runtime::now()).await, None);
    }
}
