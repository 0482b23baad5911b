//! Describes an image, also if the engine has only its unpacked layers.
//!
//! The image store of containerd pulls no layer that it has unpacked for another image, even if that image has it in another
//! compression. Docker runs such an image, but describes it without layers and settings.

use std::sync::Arc;

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig, ImageConfig, ImageInspect};
use bollard::query_parameters::InspectImageOptions;
use bollard::query_parameters::{CreateContainerOptions, RemoveContainerOptions};
use http_body_util::BodyExt;
use hyper::Request;
use ring_runtime::RuntimeError;
use serde_json::{Map, Value};

use crate::client::{Client, FILES_TIMEOUT, status};
use crate::containers::Containers;

/// An image without its packed layers has neither `root_fs` nor `config`.
pub(crate) async fn inspect(client: &Client, reference: &str) -> Result<Result<ImageInspect, Arc<Error>>, RuntimeError> {
    client.images.read(reference, Box::pin(async { Ok(request(client, reference).await?.map_err(Arc::new)) })).await
}

async fn request(client: &Client, reference: &str) -> Result<Result<ImageInspect, Error>, RuntimeError> {
    let request = client.request(|docker| async move {
        match docker.inspect_image(reference, None::<InspectImageOptions>).await {
            // The library rejects the empty `RootFS`.
            Err(Error::JsonDataError { .. }) => inspect_leniently(client, reference).await,
            answer => answer,
        }
    });
    request.await
}

async fn inspect_leniently(client: &Client, reference: &str) -> Result<ImageInspect, Error> {
    let request = Request::builder().uri(format!("/images/{reference}/json"));
    let body = crate::http::send(&client.address(), request, String::new()).await?.into_body().collect().await?.to_bytes();
    let mut fields: Map<String, Value> = serde_json::from_slice(&body)?;
    fields.retain(|name, _| ["Id", "RepoTags", "RepoDigests", "Created", "Size", "Identity"].contains(&name.as_str()));
    Ok(serde_json::from_value(fields.into())?)
}

/// The user, the command and the health check of an image.
pub(crate) async fn settings(containers: &Containers, image: &str) -> Result<Result<ImageConfig, Error>, RuntimeError> {
    match request(&containers.client, image).await? {
        Ok(ImageInspect { root_fs: None, config: None, .. }) => {}
        answer => return Ok(answer.map(|found| found.config.unwrap_or_default())),
    }
    // With one name for each node, the next request removes a container that a killed agent has left.
    let name = format!("ring-image-settings-{}", containers.config.node.map_or_default(|node| node.to_string()));
    let lock = containers.loads.get(name.clone());
    let _held = lock.lock().await;
    let request = containers.client.request_within(FILES_TIMEOUT, |docker| async move {
        remove(&docker, &name).await?;
        let settings = settings_of_container(&docker, &name, image).await;
        remove(&docker, &name).await.and(settings)
    });
    request.await
}

/// A container that never starts shows the settings that it has inherited.
async fn settings_of_container(docker: &Docker, name: &str, image: &str) -> Result<ImageConfig, Error> {
    let create = async |cmd| {
        let host_config = Some(HostConfig { network_mode: Some("none".to_owned()), ..HostConfig::default() });
        let body = ContainerCreateBody { image: Some(image.to_owned()), cmd, host_config, ..ContainerCreateBody::default() };
        let options = CreateContainerOptions { name: Some(name.to_owned()), ..CreateContainerOptions::default() };
        docker.create_container(Some(options), body).await
    };
    let has_command = match create(None).await {
        Err(error) if status(&error) == Some(400) => create(Some(vec!["none".to_owned()])).await.map(|_| false)?,
        created => created.map(|_| true)?,
    };
    let config = docker.inspect_container(name, None).await?.config.unwrap_or_default();
    let inherited: ImageConfig = serde_json::from_value(serde_json::to_value(config)?)?;
    Ok(ImageConfig { cmd: inherited.cmd.filter(|_| has_command), ..inherited })
}

async fn remove(docker: &Docker, name: &str) -> Result<(), Error> {
    match docker.remove_container(name, Some(RemoveContainerOptions { v: true, ..RemoveContainerOptions::default() })).await {
        Err(error) if status(&error) == Some(404) => Ok(()),
        answer => answer,
    }
}
