//! Creates small disks for tests of full disks.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::Lab;
use crate::command::{command, run};

/// The file that fills the disk. It contains real data, because a sparse file uses no space.
const BALLAST: &str = "ballast";

/// A file system in memory with a fixed size. The cleanup of the lab unmounts it.
#[derive(Debug)]
pub struct SmallDisk {
    path: PathBuf,
}

impl Lab {
    /// Mounts an empty disk with `bytes` bytes at `<directory of the host>/<name>`.
    pub fn small_disk(&self, host: &str, name: &str, bytes: u64) -> Result<SmallDisk> {
        let path = self.host(host).dir().join(name);
        fs::create_dir(&path).with_context(|| format!("cannot create {}", path.display()))?;
        SmallDisk::mount(path, bytes)
    }
}

impl SmallDisk {
    /// The disk gets the owner of the folder.
    pub(super) fn mount(path: PathBuf, bytes: u64) -> Result<Self> {
        let folder = path.metadata()?;
        let options = format!("size={bytes},mode=755,uid={},gid={}", folder.uid(), folder.gid());
        let mut mount = command("mount", ["-t", "tmpfs", "-o", &options, "ring-lab"]);
        mount.arg(&path);
        run(mount)?.ok()?;
        Ok(Self { path })
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Uses all free space.
    pub fn fill(&self) -> Result<()> {
        let mut file = File::options().create(true).append(true).open(self.path.join(BALLAST))?;
        // Large blocks come first, then smaller ones up to the last page.
        for block in [vec![0xA5; 1 << 20], vec![0xA5; 4096], vec![0xA5; 1]] {
            loop {
                match file.write(&block) {
                    Ok(written) => ensure!(written > 0, "the disk wrote nothing and returned no error"),
                    Err(error) if error.kind() == ErrorKind::StorageFull => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(())
    }

    /// Frees the space again.
    pub fn free(&self) -> Result<()> {
        Ok(fs::remove_file(self.path.join(BALLAST))?)
    }
}
