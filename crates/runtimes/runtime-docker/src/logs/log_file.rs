//! Detects when Docker starts a new log file. The API does not report this.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use bollard::models::ContainerInspectResponse;
use ring_types::InstanceId;
use tokio::task::spawn_blocking;

use crate::config::Engine;
use crate::containers::Containers;

/// The file to which Docker writes the output of a container. By default, it is unknown and counts as never replaced.
#[derive(Clone, Debug, Default)]
pub(super) struct LogFile {
    path: PathBuf,
    /// None if this agent cannot access the file.
    file: Option<FileId>,
}

/// Identity of a file. A new file can get the inode of a deleted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileId {
    inode: u64,
    created: Option<SystemTime>,
}

impl LogFile {
    /// The current log file of an instance. It is unknown if it is not on this host, and for other log drivers. Podman keeps
    /// only the newest file, so another request would return less output.
    pub(super) async fn find(containers: &Containers, instance: InstanceId) -> Self {
        if containers.config.engine != Engine::Docker || !containers.is_local() {
            return Self::default();
        }
        let Ok(Some(container)) = containers.inspect(instance).await else { return Self::default() };
        let Some(path) = path(&container) else { return Self::default() };
        Self { file: file_id(path.clone()).await, path }
    }

    /// Whether Docker has started a new file since [`Self::find`].
    pub(super) async fn is_replaced(&self) -> bool {
        !self.path.as_os_str().is_empty() && file_id(self.path.clone()).await != self.file
    }
}

async fn file_id(path: PathBuf) -> Option<FileId> {
    let read = move || path.metadata().ok().map(|file| FileId { inode: file.ino(), created: file.created().ok() });
    spawn_blocking(read).await.ok().flatten()
}

/// The API names only files of the driver `json-file`. The driver `local` has its file beside the other files of the container.
fn path(container: &ContainerInspectResponse) -> Option<PathBuf> {
    let named = container.log_path.as_deref().filter(|path| !path.is_empty());
    let driver = container.host_config.as_ref()?.log_config.as_ref()?.typ.as_deref();
    let default_path = || Some(Path::new(container.hostname_path.as_deref()?).parent()?.join("local-logs/container.log"));
    named.map(PathBuf::from).or_else(|| if driver == Some("local") { default_path() } else { None })
}

#[cfg(test)]
mod tests {
    use std::fs::{rename, write};

    use super::*;

    #[tokio::test]
    async fn a_renamed_file_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        write(&path, "first").unwrap();
        let log = LogFile { path: path.clone(), file: file_id(path.clone()).await };
        write(&path, "more").unwrap();
        assert!(!log.is_replaced().await);
        rename(&path, dir.path().join("log.1")).unwrap();
        assert!(log.is_replaced().await);
        write(&path, "second").unwrap();
        assert!(log.is_replaced().await);
        let unknown = LogFile { path: dir.path().join("absent"), file: None };
        assert!(!unknown.is_replaced().await);
    }
}
