//! Engine volumes that store the data of local volumes.

use std::collections::HashMap;

use bollard::errors::Error;
use bollard::models::Volume;
use bollard::query_parameters::RemoveVolumeOptions;
use ring_runtime::{RuntimeError, RuntimeErrorKind, StoredVolume};

use crate::client::{Client, status};

/// Label with the namespace of a named volume.
pub(crate) const NAMESPACE: &str = "ring_namespace";

/// Label with the name of a volume in the manifest.
pub(crate) const VOLUME: &str = "ring_volume";

/// Label with the id of a volume, if its data is stored by id.
const ID: &str = "ring_volume_id";

/// Name of the engine volume.
pub(crate) fn name(volume: &StoredVolume) -> String {
    match volume.id {
        // An id contains no underscore, so this name cannot equal one of the second form.
        Some(id) => format!("ring_{id}"),
        None => format!("ring_{}_{}", volume.namespace, volume.name),
    }
}

/// Labels of the engine volume.
pub(crate) fn labels(volume: &StoredVolume) -> HashMap<String, String> {
    let named = [(NAMESPACE, volume.namespace.to_string()), (VOLUME, volume.name.to_string())];
    let id = volume.id.map(|id| (ID, id.to_string()));
    named.into_iter().chain(id).map(|(label, value)| (label.to_owned(), value)).collect()
}

/// Deletes the engine volume with its data. Succeeds when there is none or when it belongs to another namespace.
pub(crate) async fn delete(client: &Client, volume: &StoredVolume) -> Result<(), RuntimeError> {
    let engine_name = &name(volume);
    let failed = |error| client.error(RuntimeErrorKind::Other, &format!("cannot delete the data of volume '{volume}'"), &error);
    let found = match client.request(|docker| async move { docker.inspect_volume(engine_name).await }).await? {
        Err(error) if status(&error) == Some(404) => return Ok(()),
        found => found.map_err(failed)?,
    };
    if found.labels.get(NAMESPACE).is_some_and(|owner| owner != volume.namespace.as_str()) {
        return Ok(());
    }
    remove(client, engine_name).await?.map_err(failed)
}

/// Deletes an anonymous volume. Succeeds when it does not exist.
pub(crate) async fn delete_anonymous(client: &Client, name: &str) -> Result<(), RuntimeError> {
    let removed = remove(client, name).await?;
    removed
        .map_err(|error| client.error(RuntimeErrorKind::Other, &format!("cannot delete the anonymous volume '{name}'"), &error))
}

/// Whether the engine has a volume with this name.
pub(crate) async fn exists(client: &Client, name: &str) -> Result<bool, RuntimeError> {
    Ok(inspect(client, name).await?.is_some())
}

pub(crate) async fn inspect(client: &Client, name: &str) -> Result<Option<Volume>, RuntimeError> {
    match client.request(|docker| async move { docker.inspect_volume(name).await }).await? {
        // Podman also finds a volume by the beginning of its name.
        Ok(found) => Ok((found.name == name).then_some(found)),
        Err(error) if status(&error) == Some(404) => Ok(None),
        Err(error) => Err(client.error(RuntimeErrorKind::Other, &format!("cannot inspect the volume '{name}'"), &error)),
    }
}

async fn remove(client: &Client, name: &str) -> Result<Result<(), Error>, RuntimeError> {
    let removed = client.request(|docker| async move { docker.remove_volume(name, None::<RemoveVolumeOptions>).await }).await?;
    Ok(removed.or_else(|error| if status(&error) == Some(404) { Ok(()) } else { Err(error) }))
}
