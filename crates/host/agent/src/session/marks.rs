//! The mark of the last log entry that this agent has heard of. With it, a control node notices that it runs from an old copy.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tokio::sync::watch;

use crate::config::AgentConfig;

pub(super) struct Marks(watch::Sender<Vec<Vec<u8>>>);

impl Marks {
    pub(super) fn load(config: &AgentConfig) -> Self {
        let files: Vec<PathBuf> = [config.data_dir.join("mark")].into_iter().chain(config.host.second_mark.clone()).collect();
        let (marks, mut changes) = watch::channel(files.iter().flat_map(std::fs::read).collect::<Vec<_>>());
        // A slow disk must not delay the session. A mark that a crash loses only leaves an older one.
        tokio::spawn(async move {
            while changes.changed().await.is_ok() {
                let (files, mark) = (files.clone(), changes.borrow_and_update().last().cloned().unwrap_or_default());
                let save = move || {
                    for error in files.iter().filter_map(|file| write(file, &mark).err()) {
                        tracing::debug!(%error, "cannot save the mark of the assignments");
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
