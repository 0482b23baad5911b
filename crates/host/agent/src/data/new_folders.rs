//! The host folders of a new deployment: finds the existing ones, and creates the missing ones of mounts with `create: true`.

use std::io;
use std::path::{Component, Path};

use ring_folder_copy::upload::{MountPoint, create_mount_points};
use ring_runtime::{RuntimeError, Workload};
use ring_types::{StartFailure, VolumeKind};

use crate::context::Context;

/// The paths that have contents. A path that the host rules forbid counts as missing, so that the answer reveals nothing about it.
pub(crate) async fn find_folders(context: &Context, paths: &[String]) -> Vec<String> {
    let mut found = Vec::new();
    for path in paths {
        let Ok(real) = context.path_resolver.resolve(Path::new(path)).await else { continue };
        let is_allowed = context.rules.paths.as_ref().is_none_or(|paths| paths.allow(&real.to_string_lossy()));
        if is_allowed && context.folders.has_contents(&real).await {
            found.push(path.clone());
        }
    }
    found
}

/// Leaves a path missing if the host rules forbid it, or if the slot has had data there. Later checks report both.
pub(crate) async fn create_folders(context: &Context, workload: &Workload) -> Result<(), RuntimeError> {
    for mount in &workload.spec.volumes {
        let path = Path::new(&mount.source);
        // A folder in the place of a socket would keep its server from starting.
        let is_socket = path.extension().is_some_and(|extension| extension == "sock" || extension == "socket");
        if mount.kind == VolumeKind::Bind && mount.create && !is_socket && !workload.data.used.contains(&mount.destination) {
            create(context, path).await.map_err(|cause| {
                let message = format!(
                    "bind mount of '{}' at '{}': {cause}; create the folder on the node",
                    mount.source, mount.destination
                );
                RuntimeError::start(StartFailure::FileSystem, message)
            })?;
        }
    }
    Ok(())
}

async fn create(context: &Context, path: &Path) -> Result<(), String> {
    for parent in path.ancestors() {
        let real = match context.path_resolver.resolve(parent).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Ok(real) if parent != path => real,
            _ => break,
        };
        let point = MountPoint { path: path.components().skip(parent.components().count()).collect(), is_file: false };
        let is_allowed = context.rules.paths.as_ref().is_none_or(|paths| paths.allow(&real.join(&point.path).to_string_lossy()));
        if !is_allowed || point.path.components().any(|part| part == Component::ParentDir) {
            break;
        }
        let created = tokio::task::spawn_blocking(move || create_mount_points(&real, &[point])).await;
        return created.map_err(|error| error.to_string())?.map_err(|error| error.to_string());
    }
    Ok(())
}
