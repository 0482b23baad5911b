//! What this agent knows about the history of the cluster: the mark of the last log entry, with which a control node notices that
//! it runs from an old copy, and the roster, with which it repeats lost removals of nodes. Both are encrypted.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tokio::sync::watch;

use crate::config::AgentConfig;

pub(super) struct Marks {
    pub(super) entry: Kept,
    pub(super) roster: Kept,
}

impl Marks {
    pub(super) fn load(config: &AgentConfig) -> Self {
        let kept = |name: &str| {
            let second = config.host.second_mark.as_ref().map(|path| path.with_extension(name));
            Kept::load([config.data_dir.join(name)].into_iter().chain(second).collect())
        };
        Self { entry: kept("mark"), roster: kept("roster") }
    }
}

/// One value in several files, which differ after a user has restored one of them.
pub(super) struct Kept(watch::Sender<Vec<Vec<u8>>>);

impl Kept {
    fn load(files: Vec<PathBuf>) -> Self {
        let (marks, mut changes) = watch::channel(files.iter().flat_map(std::fs::read).collect::<Vec<_>>());
        // A slow disk must not delay the session. A mark that a crash loses only leaves an older one.
        tokio::spawn(async move {
            while changes.changed().await.is_ok() {
                let (files, mark) = (files.clone(), changes.borrow_and_update().last().cloned().unwrap_or_default());
                let save = move || {
                    for error in files.iter().filter_map(|file| write(file, &mark).err()) {
                        tracing::debug!(%error, "cannot save a mark of the cluster");
                    }
                };
                let _ = tokio::task::spawn_blocking(save).await;
            }
        });
        Self(marks)
    }

    pub(super) fn all(&self) -> Vec<Vec<u8>> {
        self.0.borrow().clone()
    }

    pub(super) fn save(&self, mark: &[u8]) {
        self.remember(mark);
        self.0.send_modify(|_| {});
    }

    /// Does not write, because each heartbeat brings a mark.
    pub(super) fn remember(&self, mark: &[u8]) {
        self.0.send_if_modified(|marks| {
            if !mark.is_empty() {
                *marks = vec![mark.to_vec()];
            }
            false
        });
    }
}

/// Overwrites the file, which needs no space on a full disk.
fn write(path: &Path, mark: &[u8]) -> io::Result<()> {
    let file = std::fs::File::options().write(true).create(true).truncate(false).open(path)?;
    file.write_all_at(mark, 0)?;
    file.set_len(mark.len() as u64)
}
