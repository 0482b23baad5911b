//! Files of configs and secrets, which containers see through bind mounts.
//!
//! Each instance has a directory on an in-memory file system. The files therefore survive a restart of the agent but never reach
//! a disk. They do not have to survive a restart of the host, because no container is started again after it.

use std::fs::{self, DirBuilder, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ring_runtime::{MountedFile, RuntimeError, private_tmpfs};
use ring_types::{InstanceId, StartFailure};
use tokio::task::spawn_blocking;

/// Name of the directory on the in-memory file system.
const NAME: &str = "ring-files";

/// Directory of all secret files.
#[derive(Clone, Debug)]
pub(crate) struct SecretFiles(Option<PathBuf>);

impl SecretFiles {
    /// Uses `dir`, or the default directory.
    pub(crate) fn new(dir: Option<PathBuf>) -> Self {
        Self(dir.or_else(|| private_tmpfs(NAME)))
    }

    /// Paths of the files of an instance, in the order of its workload.
    pub(crate) fn paths(&self, instance: InstanceId, count: usize) -> Result<Vec<PathBuf>, RuntimeError> {
        if count == 0 {
            return Ok(Vec::new());
        }
        let dir = self.dir(instance).ok_or_else(|| failed("this host has no in-memory file system for them"))?;
        Ok((0..count).map(|number| dir.join(number.to_string())).collect())
    }

    pub(crate) async fn write(
        &self,
        instance: InstanceId,
        files: &[MountedFile],
        mode: impl Fn(&MountedFile) -> u32,
    ) -> Result<(), RuntimeError> {
        let Some(dir) = self.dir(instance).filter(|_| !files.is_empty()) else { return Ok(()) };
        let contents: Vec<_> = files.iter().map(|file| (file.content.clone(), mode(file))).collect();
        let written = spawn_blocking(move || {
            if let Some(all) = dir.parent().filter(|_| contents.iter().any(|(_, mode)| mode & 0o111 != 0)) {
                allow_programs(all);
            }
            write(&dir, &contents)
        })
        .await
        .unwrap_or_else(|error| Err(io::Error::other(error)));
        written.map_err(|error| failed(&error.to_string()))
    }

    /// Removes the files of an instance, if there are any.
    pub(crate) async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let Some(dir) = self.dir(instance) else { return Ok(()) };
        let removed = spawn_blocking(move || fs::remove_dir_all(dir)).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let message = format!("cannot remove the files of instance {instance}: {error}");
                Err(RuntimeError::other(message))
            }
            _ => Ok(()),
        }
    }

    /// A file beside those of the instances.
    pub(crate) fn other_file(&self, name: &str) -> Option<PathBuf> {
        Some(self.0.as_ref()?.join(name))
    }

    fn dir(&self, instance: InstanceId) -> Option<PathBuf> {
        Some(self.0.as_ref()?.join(instance.to_string()))
    }
}

fn failed(message: &str) -> RuntimeError {
    RuntimeError::start(StartFailure::Config, format!("cannot mount configs and secrets: {message}"))
}

/// Debian mounts `/run` with `noexec`, and Docker keeps this flag for a file from there. Without root, only Podman can clear it.
fn allow_programs(dir: &Path) {
    use rustix::mount::{MountFlags, mount_bind, mount_remount};
    if rustix::fs::statvfs(dir).is_ok_and(|found| found.f_flag.contains(rustix::fs::StatVfsMountFlags::NOEXEC)) {
        let _ = mount_bind(dir, dir)
            .and_then(|()| mount_remount(dir, MountFlags::BIND | MountFlags::NOSUID | MountFlags::NODEV, c""));
    }
}

/// Only the owner can open the directory. Each file has its content and its permission bits.
fn write(dir: &Path, contents: &[(impl AsRef<[u8]>, u32)]) -> io::Result<()> {
    DirBuilder::new().mode(0o700).recursive(true).create(dir)?;
    for (number, (content, mode)) in contents.iter().enumerate() {
        let path = dir.join(number.to_string());
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path)?.write_all(content.as_ref())?;
        fs::set_permissions(&path, Permissions::from_mode(*mode))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring_runtime::RuntimeErrorKind;

    #[tokio::test]
    async fn files_are_created_removed_and_rewritten() {
        let temp = tempfile::tempdir().unwrap();
        let files = SecretFiles::new(Some(temp.path().to_owned()));
        let instance: InstanceId = "01890000-0000-7000-8000-0000deadbeef".parse().unwrap();
        let file =
            |content: &'static str| MountedFile { destination: "/etc/app".to_owned(), content: content.into(), secret: true };
        files.write(instance, &[file("one"), file("two")], |_| 0o755).await.unwrap();
        files.write(instance, &[file("1"), file("2")], |_| 0o444).await.unwrap();
        let paths = files.paths(instance, 2).unwrap();
        assert_eq!(fs::read_to_string(&paths[1]).unwrap(), "2");
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&paths[0]), mode(paths[0].parent().unwrap())), (0o444, 0o700));
        files.remove(instance).await.unwrap();
        files.remove(instance).await.unwrap();
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn an_unavailable_directory_fails_only_workloads_with_files() {
        let files = SecretFiles(None);
        let instance: InstanceId = "01890000-0000-7000-8000-0000deadbeef".parse().unwrap();
        assert_eq!(files.paths(instance, 0).unwrap(), Vec::<PathBuf>::new());
        assert_eq!(files.paths(instance, 1).unwrap_err().kind, RuntimeErrorKind::Start(StartFailure::Config));
        files.remove(instance).await.unwrap();
    }
}
