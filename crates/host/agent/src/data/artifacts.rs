//! The folders for the artifacts that a job writes, and for those that it reads.

mod upload;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_runtime::{RuntimeError, Workload};
use ring_support::files::missing_ok;
use ring_types::{Artifacts, InstanceId, MountSpec, Permission, StartFailure};

pub(crate) use self::upload::{Stored, store};
use super::blobs::StoredImages;
use super::uploads::cache::Transfer;
use crate::context::Context;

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

/// Downloads the artifacts of the dependencies, and adds the mounts. It must follow the host rules, as for uploads.
pub(crate) async fn provide(context: &Context, workload: &mut Workload, images: &StoredImages) -> Result<(), RuntimeError> {
    let (folders, mut mounts) = (&context.artifacts, Vec::new());
    let (written, read) = (folders.of(workload.instance).join(WRITTEN), folders.of(workload.instance).join(READ));
    if let Some(path) = &workload.spec.artifacts {
        folders.create(&written, 0o777).map_err(|error| failed(path, error))?;
        mounts.push(MountSpec::bind(&written.display().to_string(), path, Permission::ReadWrite));
    }
    let mut sources = BTreeSet::new();
    for path in images.keys() {
        let Ok(relative) = Path::new(path).strip_prefix(Artifacts::INPUT) else { continue };
        let Some(image) = context.blobs.image(&workload.spec.namespace, path, images) else { continue };
        let dir = read.join(relative);
        // The thread of a cancelled preparation can still write there.
        let lock = context.uploads.locks.get(read.clone()).write_owned().await;
        missing_ok(tokio::fs::remove_dir_all(&dir).await)
            .and_then(|()| folders.create(&dir, 0o755))
            .map_err(|error| failed(path, error))?;
        let path = path.clone();
        Transfer::run(image, move |transfer| {
            let _lock = lock;
            let unpack = |layer| ring_folder_copy::artifacts::unpack(&dir, transfer.open(layer));
            transfer.layers().iter().try_for_each(unpack).map_err(|error| failed(&path, error))
        })
        .await?;
        sources.extend(relative.iter().next());
    }
    for name in sources {
        let (source, destination) = (read.join(name), Path::new(Artifacts::INPUT).join(name));
        mounts.push(MountSpec::bind(&source.display().to_string(), &destination.display().to_string(), Permission::ReadOnly));
    }
    if !mounts.is_empty() {
        Arc::make_mut(&mut workload.spec).volumes.extend(mounts);
    }
    Ok(())
}

fn failed(path: &str, cause: impl std::fmt::Display) -> RuntimeError {
    RuntimeError::start(StartFailure::FileSystem, format!("artifacts at '{path}': {cause}")).explain_full_disk()
}
