//! The folders for the artifacts that a job writes, and for those that it reads.

pub(crate) mod provide;
pub(crate) mod upload;

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use ring_support::files::missing_ok;
use ring_types::InstanceId;

const WRITTEN: &str = "out";
const READ: &str = "in";
/// The ending of a folder that only waits for its deletion.
const UNUSED: &str = "unused";

/// Has one folder for each instance.
pub(crate) struct ArtifactFolders(PathBuf);

impl ArtifactFolders {
    pub(crate) fn new(data_dir: &Path) -> Self {
        // Engines accept only absolute paths.
        Self(std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned()).join("artifacts"))
    }

    fn of(&self, instance: InstanceId) -> PathBuf {
        self.0.join(instance.to_string())
    }

    /// None if the instance writes no artifacts, or if they are stored.
    pub(crate) fn written_by(&self, instance: InstanceId) -> Option<PathBuf> {
        Some(self.of(instance).join(WRITTEN)).filter(|dir| dir.exists())
    }

    /// A crash during a deletion would leave a part of the files, and the next run would store it. So this only renames them.
    pub(crate) fn release(&self, instance: InstanceId) -> io::Result<()> {
        missing_ok(fs::rename(self.of(instance), self.of(instance).with_extension(UNUSED)))
    }

    pub(crate) fn delete_unused(&self, is_removed: impl Fn(InstanceId) -> bool) {
        for dir in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            if dir.file_name().to_str().and_then(|name| name.parse().ok()).is_none_or(&is_removed)
                && let Err(error) = fs::remove_dir_all(dir.path())
            {
                tracing::debug!(path = %dir.path().display(), %error, "cannot delete the artifacts of an instance");
            }
        }
    }

    fn create(&self, dir: &Path, mode: u32) -> io::Result<()> {
        // Only this folder protects the files from the users of the host.
        fs::DirBuilder::new().mode(0o700).recursive(true).create(&self.0)?;
        for parent in dir.ancestors().skip(1).take_while(|parent| *parent != self.0).collect::<Vec<_>>().into_iter().rev() {
            fs::DirBuilder::new().recursive(true).create(parent)?;
            fs::set_permissions(parent, fs::Permissions::from_mode(0o755))?;
        }
        fs::DirBuilder::new().recursive(true).create(dir)?;
        fs::set_permissions(dir, fs::Permissions::from_mode(mode))
    }
}
