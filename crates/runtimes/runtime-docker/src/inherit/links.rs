//! Moves mounts from `/var/run` to the folder that this link names.
//!
//! Docker 28.5.2 of Debian refuses each upload into a container that has a mount behind an absolute link. Most images have such a
//! link at `/var/run`, and many services mount the socket of Docker there.

use std::path::{Path, PathBuf};

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, Mount};
use bollard::query_parameters::{CreateContainerOptions, RemoveContainerOptions};
use ring_runtime::{RuntimeError, Workload};

use crate::anonymous::is_anonymous;
use crate::client::status;
use crate::config::Engine;
use crate::containers::Containers;

const LINK: &str = "/var/run";

pub(crate) async fn resolve(
    containers: &Containers,
    workload: &Workload,
    body: &mut ContainerCreateBody,
) -> Result<(), RuntimeError> {
    // The cluster knows an anonymous volume by its destination.
    let may_move = |mount: &&mut Mount| {
        mount.source.as_deref().is_some_and(|source| !is_anonymous(&containers.config, source))
            && mount.target.as_deref().is_some_and(|target| Path::new(target).starts_with(LINK))
    };
    let mounts: Vec<_> = body.host_config.iter_mut().flat_map(|host| host.mounts.iter_mut().flatten()).filter(may_move).collect();
    if mounts.is_empty() || !workload.spec.keeps_files() || containers.config.engine != Engine::Docker {
        return Ok(());
    }
    let (name, image) = (format!("ring-links-{}", workload.instance), body.image.clone());
    let request =
        containers.client.request_within(super::COPY_TIMEOUT, |docker| async move { real_path(&docker, &name, image).await });
    let real = request.await?.map_err(|error| containers.failed("cannot read the image", &error))?;
    for target in mounts.into_iter().filter_map(|mount| mount.target.as_mut()) {
        *target = target.replacen(LINK, &real.to_string_lossy(), 1);
    }
    Ok(())
}

/// The engine reads files only from containers. This one has no mounts, and never starts.
async fn real_path(docker: &Docker, name: &str, image: Option<String>) -> Result<PathBuf, Error> {
    let options = CreateContainerOptions { name: Some(name.to_owned()), ..CreateContainerOptions::default() };
    let body = ContainerCreateBody { image, cmd: Some(vec![LINK.to_owned()]), ..ContainerCreateBody::default() };
    // An agent that was killed here has left the container.
    if let Err(error) = docker.create_container(Some(options), body).await
        && status(&error) != Some(409)
    {
        return Err(error);
    }
    let real = super::real_path(docker, name, LINK).await;
    docker.remove_container(name, Some(RemoveContainerOptions { v: true, ..RemoveContainerOptions::default() })).await?;
    real
}
