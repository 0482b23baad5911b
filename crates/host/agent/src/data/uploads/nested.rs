//! Finds the mounts inside a read-only upload.

use std::path::Path;

use ring_folder_copy::upload::MountPoint;
use ring_types::{MountSpec, Permission, Specification, VolumeKind};

use crate::context::Context;

/// The mount points that the folder of `outer` needs. A runtime creates those of a writable folder itself.
pub(super) async fn mount_points(context: &Context, spec: &Specification, outer: &MountSpec) -> Vec<MountPoint> {
    if outer.permission == Permission::ReadWrite {
        return Vec::new();
    }
    let mut points = Vec::new();
    for mount in &spec.volumes {
        if let Some(point) = inside(outer, &mount.destination) {
            points.push(MountPoint { is_file: is_file(context, mount).await, ..point });
        }
    }
    points.extend(spec.container.iter().flat_map(|options| options.tmpfs.keys()).filter_map(|path| inside(outer, path)));
    // A deeper mount has its mount point in the mount that encloses it.
    points.sort_by(|a, b| a.path.cmp(&b.path));
    points.dedup_by(|deeper, enclosing| deeper.path.starts_with(&enclosing.path));
    points
}

fn inside(outer: &MountSpec, destination: &str) -> Option<MountPoint> {
    let path = Path::new(destination).strip_prefix(&outer.destination).ok().filter(|path| !path.as_os_str().is_empty())?;
    Some(MountPoint { path: path.components().collect(), is_file: false })
}

async fn is_file(context: &Context, mount: &MountSpec) -> bool {
    match mount.kind {
        VolumeKind::Config | VolumeKind::Secret => true,
        VolumeKind::Volume => mount.upload.as_ref().is_some_and(|upload| upload.file),
        // The resolver has a timeout for a hanging file system.
        VolumeKind::Bind => context.path_resolver.resolve(Path::new(&mount.source)).await.is_ok_and(|path| !path.is_dir()),
    }
}
