//! Turns the uploads of a workload into mounts that each runtime knows.

use std::sync::Arc;

use ring_folder_copy::upload::{SINGLE_FILE, create_mount_points};
use ring_runtime::{Runtime, RuntimeError, Workload};
use ring_types::{MountSpec, Permission, RuntimeKind, VolumeKind};

use super::{blocking, failed, nested, uploads, volume};
use crate::context::Context;
use crate::data::blobs::StoredImages;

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
        let image = image.ok_or_else(|| failed(mount, "the claim lacks its files"))?;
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
