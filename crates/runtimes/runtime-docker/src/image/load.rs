//! Loads a stored image into the engine, without the layers that the engine has.

use std::cmp::Reverse;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::ImportImageOptions;
use futures::{StreamExt, TryStreamExt, stream};
use ring_runtime::{ImageSource, ImageStore, RuntimeError, RuntimeErrorKind, names_full_disk};
use ring_types::StartFailure;

use super::archive::archive;
use crate::client::error_message;
use crate::containers::Containers;

/// The source of the blobs detects a stalled transfer, so this limit only ends the request to a hanging engine.
const LOAD_TIMEOUT: Duration = Duration::from_hours(1);

/// Number of images whose layers are compared. Each one needs a request.
const MAX_COMPARED: usize = 64;
const MAX_CONCURRENT: usize = 8;

/// Provides the image under `tag`.
pub(crate) async fn load(containers: &Containers, source: &ImageSource, tag: &str) -> Result<(), RuntimeError> {
    // Instances wait for each other instead of sharing one request, because a source ends with its instance.
    let lock = containers.loads.get(source.contents.digest.clone());
    let _held = lock.lock().await;
    if is_complete(containers, tag).await? {
        return Ok(());
    }
    let present = present_layers(containers, source, tag).await?;
    let mut answer = send(containers, source, tag, present).await?;
    // A layer may have been deleted since. containerd keeps a pulled layer compressed, so under another digest.
    let lacks_layers = match &answer {
        _ if present == 0 => false,
        Ok(()) => !is_complete(containers, tag).await?,
        Err(error) => !names_full_disk(&error_message(error)),
    };
    if lacks_layers {
        tracing::debug!(image = tag, "the engine refused the image without its known layers, sending all layers");
        answer = send(containers, source, tag, 0).await?;
    }
    let kind = RuntimeErrorKind::Start(StartFailure::ImagePull);
    answer.map_err(|error| containers.client.error(kind, &format!("the engine cannot load the stored image '{tag}'"), &error))
}

/// After a load without some layers, the engine can have the tag but no usable image.
async fn is_complete(containers: &Containers, tag: &str) -> Result<bool, RuntimeError> {
    Ok(containers.inspect_image(tag).await?.is_some_and(|image| image.root_fs.is_some()))
}

/// The number of lowest layers that an image of the engine has in the same order. An engine reuses only those.
async fn present_layers(containers: &Containers, source: &ImageSource, tag: &str) -> Result<usize, RuntimeError> {
    let name = tag.trim_end_matches(|letter| letter != '/');
    let mut images = containers.images().await?;
    // Recent versions of the same name share the most layers.
    images.sort_by_key(|image| Reverse((image.tags.iter().any(|other| other.starts_with(name)), image.created)));
    let inspections = stream::iter(images).take(MAX_COMPARED).map(|image| async move {
        // An unreadable image only causes a larger transfer.
        containers.inspect_image(&format!("sha256:{}", image.id)).await.ok()??.root_fs?.layers
    });
    let chains: Vec<_> = inspections.buffer_unordered(MAX_CONCURRENT).collect().await;
    Ok(chains
        .iter()
        .flatten()
        .map(|chain| chain.iter().zip(&source.contents.layers).take_while(|(has, layer)| **has == layer.digest).count())
        .max()
        .unwrap_or(0))
}

/// The inner error is the answer of the engine.
async fn send(
    containers: &Containers,
    source: &ImageSource,
    tag: &str,
    present: usize,
) -> Result<Result<(), Error>, RuntimeError> {
    // The client library reports an error of the source as a broken connection to the engine.
    let source_error = Arc::new(OnceLock::new());
    let first_error = Arc::clone(&source_error);
    let body = archive(source, tag, present, containers.config.engine)
        .map_err(move |error| first_error.get_or_init(|| error).clone())
        .boxed();
    let options = ImportImageOptions { quiet: true, ..ImportImageOptions::default() };
    let request = containers.client.request_within(LOAD_TIMEOUT, |docker| async move {
        docker.import_image_stream(options, body, None).try_for_each(|line| std::future::ready(check_output(line.stream))).await
    });
    let answer = request.await;
    // The image store of containerd keeps the tag of an image that it cannot unpack, and the next start would trust it.
    if matches!(answer, Ok(Err(_))) {
        let _ = containers.remove_reference(tag).await;
    }
    source_error.get().cloned().map_or(answer, Err)
}

/// The image store of containerd reports this failure as ordinary output.
fn check_output(line: Option<String>) -> Result<(), Error> {
    let failure = line.filter(|line| line.starts_with("Error unpacking image"));
    failure.map_or(Ok(()), |line| Err(Error::DockerStreamError { error: line.trim().to_owned() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_that_is_not_unpacked_is_not_loaded() {
        assert!(check_output(Some("Loaded image: web:1\n".to_owned())).is_ok());
        let error =
            check_output(Some("Error unpacking image web:1: write /a: no space left on device\n".to_owned())).unwrap_err();
        assert!(names_full_disk(&error_message(&error)), "{error}");
    }
}
