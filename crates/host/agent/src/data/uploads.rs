//! Provides the uploaded files of mounts. `docs/design/data.md#uploads` explains the rules.
//!
//! | upload | the runtime mounts |
//! |---|---|
//! | without a volume | the unpacked folder or file, as a read-only bind mount |
//! | a folder in a named volume | the volume |
//! | a file in a named volume | a hard link beside the volume, as a bind mount |

mod cache;
pub(crate) mod cleaner;
mod nested;
mod volume;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ring_folder_copy::upload::{SINGLE_FILE, create_mount_points};
use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind, Workload};
use ring_types::{MountSpec, Permission, RuntimeKind, Specification, StartFailure, Upload, VolumeKind};

use crate::context::Context;
use crate::data::blobs::StoredImages;
use crate::data::locks::Locks;
pub(crate) use volume::{Moment, update_volumes};

/// The uploads on this host.
pub(crate) struct Uploads {
    /// Has one folder for each namespace and digest.
    unpacked: PathBuf,
    /// Has a symbolic link to each hard link beside a volume, so that the cleaner finds them.
    links: PathBuf,
    /// By the folder of an upload or a volume.
    locks: Locks<PathBuf>,
}

impl Uploads {
    pub(crate) fn new(data_dir: &Path) -> Self {
        // Engines accept only absolute paths.
        let dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        Self { unpacked: dir.join("uploads"), links: dir.join("upload-links"), locks: Locks::default() }
    }

    /// Replaces the advice to create the path of a bind mount, because the manifest has no such mount.
    pub(crate) fn explain(&self, error: RuntimeError) -> RuntimeError {
        let dir = self.unpacked.display();
        if !error.missing_path.as_ref().is_some_and(|path| Path::new(path).starts_with(&self.unpacked)) {
            return error;
        }
        let message = format!("the engine cannot see the uploaded files in {dir}: run the agent on the host of the engine");
        RuntimeError { message, ..error }
    }
}

/// Downloads the uploads and creates their volumes. Returns the workload with mounts that each runtime knows.
///
/// It must follow the host rules, because they do not allow the paths of the agent.
pub(crate) async fn provide(
    context: &Context,
    runtime: &dyn Runtime,
    workload: &Workload,
    images: &StoredImages,
) -> Result<Workload, RuntimeError> {
    let mut spec = Arc::clone(&workload.spec);
    for (number, mount, upload) in uploads(&workload.spec) {
        let image = context.blobs.image(&spec.namespace, &upload.image, images);
        let image = image.ok_or_else(|| failed(mount, "the claim lacks its files: upgrade the control nodes"))?;
        let unpacked = context.uploads.find(&spec.namespace, mount)?;
        context.uploads.download(&unpacked, image, mount).await?;
        let source = if !mount.is_plain_upload() {
            let folder = volume::create(context, runtime, workload, mount).await?;
            if !upload.file {
                continue;
            }
            if matches!(spec.runtime, RuntimeKind::Docker | RuntimeKind::Podman) {
                // A prune of the engine deletes a volume that no container mounts.
                let (destination, permission) = (format!("/.ring/{number}"), Permission::ReadOnly);
                Arc::make_mut(&mut spec).volumes.push(MountSpec { destination, permission, ..mount.clone() });
            }
            volume::reserve_link(context, &folder, (workload.instance, number), mount).await?
        } else if upload.file {
            let file = unpacked.files().join(SINGLE_FILE);
            // The runtime would follow a link on the host.
            if !tokio::fs::symlink_metadata(&file).await.is_ok_and(|metadata| metadata.is_file()) {
                return Err(failed(mount, "the upload is not a single regular file: apply the manifest with `upload: PATH`"));
            }
            file
        } else {
            let (files, points) = (unpacked.files(), nested::mount_points(context, &workload.spec, mount).await);
            blocking(move || create_mount_points(&files, &points).map(|()| files)).await?.map_err(|error| failed(mount, error))?
        };
        // Other instances mount the same unpacked files.
        let permission = if mount.is_plain_upload() { Permission::ReadOnly } else { mount.permission };
        let source = source.display().to_string();
        Arc::make_mut(&mut spec).volumes[number] =
            MountSpec { kind: VolumeKind::Bind, source, permission, upload: None, ..mount.clone() };
    }
    Ok(Workload { spec, ..workload.clone() })
}

/// The mounts with an upload, and their numbers.
pub(crate) fn uploads(spec: &Specification) -> Vec<(usize, &MountSpec, &Upload)> {
    spec.volumes.iter().enumerate().filter_map(|(number, mount)| Some((number, mount, mount.upload.as_deref()?))).collect()
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, RuntimeError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| RuntimeError::other(error.to_string()))
}

fn failed(mount: &MountSpec, cause: impl std::fmt::Display) -> RuntimeError {
    let volume = if mount.source.is_empty() { String::new() } else { format!(" to volume '{}'", mount.source) };
    let message = format!("upload{volume} at '{}': {cause}", mount.destination);
    RuntimeError::new(RuntimeErrorKind::Start(StartFailure::FileSystem), message).explain_full_disk()
}
