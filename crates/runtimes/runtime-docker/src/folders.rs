//! The folders of engine volumes, which the agent reads and fills without a container.

use std::io;
use std::path::{Path, PathBuf};

use bollard::models::{Volume, VolumeCreateRequest};
use bollard::query_parameters::ListVolumesOptions;
use ring_runtime::{RuntimeError, StoredVolume, VolumeFolder, sync_with_parents};

use crate::config::Engine;
use crate::containers::Containers;
use crate::volumes::{self, NAMESPACE};

const DRIVER: &str = "local";
/// Without an explicit owner, Podman resets the owner and the mode of the folder at its first mount.
const KEEP_OWNER: (&str, &str) = ("o", "uid=0");
/// The options that Podman stores for [`KEEP_OWNER`]. They mount nothing.
const PLAIN_OPTIONS: [(&str, &str); 2] = [KEEP_OWNER, ("UID", "0")];

pub(crate) async fn find(containers: &Containers, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
    let is_external = containers.config.is_external_volume(&volume.namespace, volume.name.as_str());
    let name = if is_external { volume.name.to_string() } else { volumes::name(volume) };
    let is_own =
        |found: &Volume| is_external || found.labels.get(NAMESPACE).is_none_or(|owner| owner == volume.namespace.as_str());
    let Some(found) = volumes::inspect(&containers.client, &name).await?.filter(is_own) else { return Ok(None) };
    check_local(containers)?;
    let path = folder(found, |path| path.read_dir().map(drop)).await?;
    Ok(Some(VolumeFolder { path, is_external }))
}

pub(crate) async fn all(containers: &Containers) -> Result<Vec<PathBuf>, RuntimeError> {
    let listed = containers.client.request(|docker| async move { docker.list_volumes(None::<ListVolumesOptions>).await }).await?;
    let volumes = listed.map_err(|error| containers.failed("cannot list the volumes", &error))?.volumes.unwrap_or_default();
    Ok(volumes.into_iter().filter(|volume| volume.driver == DRIVER).map(|volume| volume.mountpoint.into()).collect())
}

pub(crate) async fn create(containers: &Containers, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
    check_local(containers)?;
    if containers.config.is_external_volume(&volume.namespace, volume.name.as_str()) {
        return Err(RuntimeError::other("the name is in external_volumes of the node: choose another name or node"));
    }
    let name = volumes::name(volume);
    // Docker would return the existing volume.
    if volumes::exists(&containers.client, &name).await? {
        return Err(RuntimeError::other(format!("the engine already has the volume '{name}': start a new transfer")));
    }
    let request = VolumeCreateRequest {
        name: Some(name),
        driver: Some(DRIVER.to_owned()),
        driver_opts: (containers.config.engine == Engine::Podman).then(|| [(KEEP_OWNER.0.into(), KEEP_OWNER.1.into())].into()),
        labels: Some(volumes::labels(volume)),
        ..VolumeCreateRequest::default()
    };
    let created = containers.client.request(|docker| async move { docker.create_volume(request).await }).await?;
    folder(created.map_err(|error| containers.failed("cannot create the volume", &error))?, sync_with_parents).await
}

fn check_local(containers: &Containers) -> Result<(), RuntimeError> {
    if containers.is_local() {
        return Ok(());
    }
    Err(RuntimeError::other("the engine is remote, so its files are out of reach: run the agent next to its Unix socket"))
}

/// Returns the folder of a volume after `access` has succeeded on it.
async fn folder(volume: Volume, access: fn(&Path) -> io::Result<()>) -> Result<PathBuf, RuntimeError> {
    let Volume { name, driver, options, mountpoint, .. } = volume;
    // The engine mounts such a volume only for a running container. At other times, its folder is empty.
    if driver != DRIVER || options.iter().any(|(key, value)| !PLAIN_OPTIONS.contains(&(key, value))) {
        let message =
            format!("the engine's volume '{name}' has options or another driver: copy it with the tools of its storage");
        return Err(RuntimeError::other(message));
    }
    let path = PathBuf::from(&mountpoint);
    let accessed = tokio::task::spawn_blocking(move || access(&path).map(|()| path)).await;
    accessed.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
        let cause = ring_types::without_error_number(&error.to_string()).to_lowercase();
        RuntimeError::other(format!("cannot use {mountpoint}: {cause}: check that the agent runs as root and sees this folder"))
    })
}
