//! The health check of an image. A label of the container keeps it, because the engine's own check can be disabled.

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse};
use hyper::Method;
use ring_runtime::{ImageCheck, RuntimeError};
use ring_types::{Probe, Specification};

use crate::config::Engine;
use crate::containers::Containers;
use crate::http::libpod;

const LABEL: &str = "ring_image_check";

/// Adds the label if the specification selects the check of the image.
pub(crate) async fn attach(
    containers: &Containers,
    spec: &Specification,
    body: &mut ContainerCreateBody,
) -> Result<(), RuntimeError> {
    if !spec.health_checks.iter().any(|check| check.kind == Probe::Image) {
        return Ok(());
    }
    let (client, image) = (&containers.client, body.image.as_deref().unwrap_or_default());
    let config = match client.engine() {
        Engine::Docker => crate::image::settings(containers, image).await?.and_then(|config| Ok(serde_json::to_value(config)?)),
        // The compatible API omits the check.
        Engine::Podman => {
            let path = format!("images/{image}/json");
            let answer = client.request(|_| libpod(client, Method::GET, &path, String::new())).await?;
            answer.and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
        }
    };
    let check = config.and_then(|config| Ok::<_, Error>(serde_json::to_string(&ImageCheck::from_config(&config))?));
    let check = check.map_err(|error| containers.failed(&format!("cannot read the health check of image '{image}'"), &error))?;
    body.labels.get_or_insert_default().insert(LABEL.to_owned(), check);
    Ok(())
}

pub(crate) fn of_container(container: &ContainerInspectResponse) -> Option<ImageCheck> {
    serde_json::from_str(container.config.as_ref()?.labels.as_ref()?.get(LABEL)?).ok()
}
