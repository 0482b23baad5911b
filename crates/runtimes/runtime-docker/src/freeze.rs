//! Pauses containers. Engines reject a repeated request with various codes, so the state of the container decides after an error.

use ring_runtime::{RuntimeError, ThawPlan};
use ring_types::InstanceId;

use crate::containers::{Containers, absent};

pub(crate) async fn freeze(containers: &Containers, instance: InstanceId) -> Result<(), RuntimeError> {
    let id = containers.id(instance).await?.ok_or_else(|| absent(instance))?;
    match containers.client.request(|docker| async move { docker.pause_container(&id).await }).await? {
        Err(error) if !is_paused(containers, instance).await? => Err(containers.failed("cannot pause the container", &error)),
        _ => Ok(()),
    }
}

pub(crate) async fn thaw(containers: &Containers, instance: InstanceId) -> Result<(), RuntimeError> {
    let Some(id) = containers.id(instance).await? else { return Ok(()) };
    match containers.client.request(|docker| async move { docker.unpause_container(&id).await }).await? {
        Err(error) if is_paused(containers, instance).await? => Err(containers.failed("cannot continue the container", &error)),
        _ => Ok(()),
    }
}

pub(crate) async fn thaw_plan(containers: &Containers, instance: InstanceId) -> Result<Option<ThawPlan>, RuntimeError> {
    let id = containers.id(instance).await?.ok_or_else(|| absent(instance))?;
    let address = containers.client.address();
    let socket = address.strip_prefix("unix://").unwrap_or(&address).into();
    Ok(containers.is_local().then(|| ThawPlan::Request {
        socket,
        method: "POST".into(),
        path: format!("/containers/{id}/unpause"),
    }))
}

async fn is_paused(containers: &Containers, instance: InstanceId) -> Result<bool, RuntimeError> {
    Ok(containers.inspect(instance).await?.and_then(|container| container.state?.paused) == Some(true))
}
