//! Brings the named volumes of an instance up to date with its uploads.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_folder_copy::upload::{
    Merge, MergeError, MountPoint, Policy, Version, create_mount_points, is_interrupted, link_file, recover,
};
use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind, StoredVolume, Workload};
use ring_types::{InstanceId, MountSpec, Name, Obstacle, UploadChanges, VolumeDriver, VolumeKind};

use super::cache::digest;
use super::{blocking, failed, nested};
use crate::context::Context;

const REMEDIES: &str = "add the paths to `upload.exclude` to keep the files of the volume, or set `upload.changes` to `overwrite` \
                        or `ignore` (in a Compose file below `x-ring.mounts`)";
const DELETION_REMEDIES: &str = "set `upload.changes` to `ignore` if the files are data, or to `overwrite` to delete them (in a \
                                 Compose file below `x-ring.mounts`)";
const MISSING: &str = "a prune deleted it, or its disk is not mounted";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// The previous version may still run, so the agent only looks for conflicts.
    Preparation,
    Start,
}

/// The work for one mount with an upload.
struct Update {
    mount: MountSpec,
    merge: Merge,
    mount_points: Vec<MountPoint>,
    link: Option<PathBuf>,
}

/// Returns the folder of a volume. Creates the volume, unless an instance has used it before.
pub(super) async fn create(
    context: &Context,
    runtime: &dyn Runtime,
    workload: &Workload,
    mount: &MountSpec,
) -> Result<PathBuf, RuntimeError> {
    let volume =
        stored(workload, mount).ok_or_else(|| failed(mount, "only a local volume can have an upload: remove `upload`"))?;
    let _lock = context.uploads.locks.get(volume.dir(Path::new(""))).write_owned().await;
    match runtime.volume_folder(&volume).await.map_err(|error| unusable(mount, error))? {
        Some(folder) => Ok(folder.path),
        None if workload.data.used.contains(&mount.destination) => Err(workload.missing_volume(mount, MISSING)),
        None => runtime.create_volume(&volume).await.map_err(|error| unusable(mount, error)),
    }
}

/// Creates an empty file for the bind mount of a single file, because an engine checks the path when it creates the container.
pub(super) async fn reserve_link(
    context: &Context,
    folder: &Path,
    (instance, number): (InstanceId, usize),
    mount: &MountSpec,
) -> Result<PathBuf, RuntimeError> {
    let (link, records) = (link_path(folder, instance, number), context.uploads.links.clone());
    let reserve = move || -> io::Result<PathBuf> {
        let record = records.join(format!("{instance}.{number}"));
        if !record.is_symlink() {
            fs::create_dir_all(&records)?;
            std::os::unix::fs::symlink(&link, record)?;
        }
        if !link.exists() {
            fs::File::create_new(&link)?;
        }
        Ok(link)
    };
    blocking(reserve).await?.map_err(|error| failed(mount, format_args!("cannot create a file beside the volume: {error}")))
}

/// Checks or merges the uploads of a workload. `current` are the references of the uploads that deployments still have.
pub(crate) async fn update_volumes(
    context: &Context,
    runtime: &dyn Runtime,
    (workload, current): (&Workload, &BTreeSet<String>),
    moment: Moment,
) -> Result<(), RuntimeError> {
    let (mut updates, mut others, mut folders) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (number, mount) in workload.spec.volumes.iter().enumerate() {
        let Some(volume) = stored(workload, mount).filter(|_| mount.upload.is_some() || moment == Moment::Start) else {
            continue;
        };
        let found = runtime.volume_folder(&volume).await;
        let Some(upload) = &mount.upload else {
            match found {
                Ok(Some(folder)) => others.push((mount.clone(), folder.path)),
                Err(error) if error.kind == RuntimeErrorKind::Unavailable => return Err(error),
                // No upload has reached a volume that the agent cannot open.
                Ok(None) | Err(_) => {}
            }
            continue;
        };
        let folder = found.map_err(|error| unusable(mount, error))?.ok_or_else(|| workload.missing_volume(mount, MISSING))?.path;
        let (name, id) = (workload.spec.name.to_string(), workload.deployment.to_string());
        let merge = Merge {
            volume: folder.clone(),
            upload: context.uploads.find(&workload.spec.namespace, mount)?,
            policy: policy(upload.changes),
            version: Version { name, id, digest: digest(&upload.image).unwrap_or_default() },
            current_uploads: current.iter().filter_map(|reference| digest(reference)).collect(),
        };
        let link = upload.file.then(|| link_path(&folder, workload.instance, number));
        let mount_points = nested::mount_points(context, &workload.spec, mount).await;
        updates.push(Update { mount: mount.clone(), merge, mount_points, link });
        folders.insert(folder);
    }
    folders.extend(others.iter().map(|(_, folder)| folder.clone()));
    if folders.is_empty() {
        return Ok(());
    }
    // All instances lock in the order of the paths, so none waits in a circle.
    let mut locks = Vec::new();
    for folder in folders {
        locks.push(context.uploads.locks.get(folder).write_owned().await);
    }
    blocking(move || {
        let _locks = locks;
        // Another deployment can upload to a volume that this one only mounts.
        for (mount, folder) in others.iter().filter(|(_, folder)| is_interrupted(folder)) {
            recover(folder).map_err(|error| failed(mount, error))?;
        }
        // A conflict in one volume must leave the other volumes unchanged too.
        updates.iter().try_for_each(|update| update.merge.check().map_err(|error| update.explain(&error)))?;
        updates
            .iter()
            .filter(|_| moment == Moment::Start)
            .try_for_each(|update| update.apply().map_err(|error| update.explain(&error)))
    })
    .await?
}

impl Update {
    fn apply(&self) -> Result<(), MergeError> {
        let files = self.merge.apply()?;
        if files > 0 {
            tracing::info!(volume = self.mount.source, deployment = self.merge.version.name, files, "merged an upload");
        }
        match &self.link {
            Some(link) => Ok(link_file(&self.merge.volume, link)?),
            None => Ok(create_mount_points(&self.merge.volume, &self.mount_points)?),
        }
    }

    fn explain(&self, error: &MergeError) -> RuntimeError {
        let explained = match error {
            MergeError::Conflict(_) if self.link.is_some() => failed(
                &self.mount,
                "both the upload and an instance have changed the file; set `upload.changes` to `overwrite` or `ignore` (in a \
                 Compose file below `x-ring.mounts`)",
            ),
            MergeError::Conflict(_) => failed(&self.mount, format_args!("{error}; {REMEDIES}")),
            MergeError::Deletion { .. } => failed(&self.mount, format_args!("{error}; {DELETION_REMEDIES}")),
            MergeError::Failed(_) => return failed(&self.mount, error),
        };
        explained.with_obstacle(Obstacle::UploadConflict)
    }
}

/// None for all mounts but those of named local volumes.
fn stored(workload: &Workload, mount: &MountSpec) -> Option<StoredVolume> {
    let name = Name::new(&mount.source).ok().filter(|_| (mount.kind, mount.driver) == (VolumeKind::Volume, VolumeDriver::Local));
    name.map(|name| workload.stored_volume(name))
}

/// The parent of a volume is on the same file system, and no instance mounts it.
fn link_path(folder: &Path, instance: InstanceId, number: usize) -> PathBuf {
    folder.with_file_name(format!(".ring-file.{instance}.{number}"))
}

const fn policy(changes: UploadChanges) -> Policy {
    match changes {
        UploadChanges::Merge => Policy::Merge,
        UploadChanges::Ignore => Policy::Ignore,
        UploadChanges::Overwrite => Policy::Overwrite,
    }
}

/// Keeps the error of an engine that does not answer, so that the agent tries again.
fn unusable(mount: &MountSpec, error: RuntimeError) -> RuntimeError {
    if error.kind == RuntimeErrorKind::Unavailable { error } else { failed(mount, error) }
}
