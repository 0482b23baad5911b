//! Creates a container again, from an image with all files of its predecessor. This needs no upload into a container.
//!
//! Docker in a user namespace refuses each upload if the container has a read-only mount from a file system with `nosuid` or
//! `nodev`, such as the secrets in `/run`. The image has one layer, so restarts do not approach the limit of layers.

use std::collections::HashMap;
use std::io;

use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, HostConfig, Mount, MountPoint, MountType, NetworkConnectRequest,
    NetworkingConfig,
};
use bollard::query_parameters::{CreateContainerOptions, CreateImageOptions, RemoveContainerOptions, RemoveImageOptions};
use bollard::{Docker, body_try_stream};
use futures::TryStreamExt;
use ring_types::InstanceId;

/// Label of such a container, with the id of the image of its deployment.
pub(crate) const BASE_IMAGE: &str = "ring_base_image";

/// None for a container that uses the image of its deployment.
pub(crate) fn base_image(container: &ContainerInspectResponse) -> Option<&String> {
    container.config.as_ref()?.labels.as_ref()?.get(BASE_IMAGE)
}

pub(crate) fn image_name(instance: InstanceId) -> String {
    format!("ring-files:{instance}")
}

/// Replaces `new`, which has never run, and returns the id of the replacement.
pub(super) async fn recreate(
    docker: &Docker,
    old: &str,
    new: ContainerInspectResponse,
    instance: InstanceId,
) -> Result<String, Error> {
    let image = image_name(instance);
    let mut body = settings(&new)?;
    body.image = Some(image.clone());
    let mut networks = new.network_settings.and_then(|settings| settings.networks).unwrap_or_default();
    let first = body.host_config.as_ref().and_then(|host| networks.remove_entry(host.network_mode.as_ref()?));
    body.networking_config = Some(NetworkingConfig { endpoints_config: Some(HashMap::from_iter(first)) });

    // An agent that was killed after the import has left the image. A container protects one that it still uses.
    let _ = docker.remove_image(&image, None::<RemoveImageOptions>, None).await;
    let export = body_try_stream(docker.export_container(old).map_err(io::Error::other));
    let options = CreateImageOptions { from_src: Some("-".to_owned()), repo: Some(image), ..CreateImageOptions::default() };
    docker.create_image(Some(options), Some(export), None).try_for_each(|_| std::future::ready(Ok(()))).await?;

    docker.remove_container(&new.id.unwrap_or_default(), None::<RemoveContainerOptions>).await?;
    let options = CreateContainerOptions { name: new.name, ..CreateContainerOptions::default() };
    let id = docker.create_container(Some(options), body).await?.id;
    for (network, endpoint) in networks {
        docker
            .connect_network(&network, NetworkConnectRequest { container: id.clone(), endpoint_config: Some(endpoint) })
            .await?;
    }
    Ok(id)
}

/// The settings of a container include those of its image, which an import lacks.
fn settings(container: &ContainerInspectResponse) -> Result<ContainerCreateBody, Error> {
    let mut body: ContainerCreateBody = serde_json::from_value(serde_json::to_value(&container.config)?)?;
    body.labels.get_or_insert_default().insert(BASE_IMAGE.to_owned(), container.image.clone().unwrap_or_default());
    let host = body.host_config.insert(container.host_config.clone().unwrap_or_default());
    container.mounts.iter().flatten().for_each(|mounted| name_volume(host, mounted));
    Ok(body)
}

/// The agent has recorded the names of the anonymous volumes, so the engine must not create others.
fn name_volume(host: &mut HostConfig, mounted: &MountPoint) {
    let Some(name) = mounted.name.clone() else { return };
    let mounts = host.mounts.get_or_insert_default();
    match mounts.iter_mut().find(|mount| mount.target == mounted.destination) {
        Some(mount) => mount.source = Some(name),
        None => mounts.push(Mount {
            typ: Some(MountType::VOLUME),
            source: Some(name),
            target: mounted.destination.clone(),
            ..Mount::default()
        }),
    }
}
