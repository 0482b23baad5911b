//! Lists, exports and deletes the images of the engine.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use bollard::models::{ContainerSummary, ImageInspect};
use bollard::query_parameters::{ExportImageOptions, ListImagesOptions, RemoveImageOptions};
use futures::{StreamExt, TryStreamExt};
use ring_runtime::{BlobStream, ImageStore, RuntimeError, StoredImage};
use ring_types::{ImageSettings, InstanceId, Timestamp};

use super::reference::{is_digest, registry_of, short_name, split};
use crate::client::{FILES_TIMEOUT, error_message, status};
use crate::containers::Containers;
use crate::inherit::whole::{BASE_IMAGE, base_image};

/// Docker writes the whole image to its disk before it answers.
const EXPORT_TIMEOUT: Duration = Duration::from_mins(30);

#[async_trait]
impl ImageStore for Containers {
    fn directories(&self) -> Vec<PathBuf> {
        if self.is_local() { self.probe_cache.directories() } else { Vec::new() }
    }

    fn normalize(&self, reference: &str) -> String {
        normalize(reference)
    }

    async fn find_image(&self, reference: &str) -> Result<Option<StoredImage>, RuntimeError> {
        Ok(self.inspect_image(reference).await?.map(from_inspection))
    }

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError> {
        // Both engines list the digests without the option `digests`, and Podman answers it with an empty body.
        let options = ListImagesOptions::default();
        let request = self.client.request_within(FILES_TIMEOUT, |docker| async move { docker.list_images(Some(options)).await });
        let listed = request.await?.map_err(|error| self.failed("cannot list the images", &error))?;
        let images = listed.into_iter().map(|image| {
            let created = Timestamp(image.created.saturating_mul(1000));
            stored(&image.id, image.repo_tags.iter().chain(&image.repo_digests), image.size, created)
        });
        Ok(images.collect())
    }

    async fn used_images(&self) -> Result<BTreeSet<String>, RuntimeError> {
        let containers = self.list(HashMap::new()).await?;
        let images = |one: ContainerSummary| [one.image_id, one.labels.and_then(|mut labels| labels.remove(BASE_IMAGE))];
        Ok(containers.into_iter().flat_map(images).flatten().map(|id| bare_id(&id)).collect())
    }

    async fn export_image(&self, image: &StoredImage) -> Result<BlobStream, RuntimeError> {
        let docker = self.client.docker().await?.with_timeout(EXPORT_TIMEOUT);
        let failed = |error| RuntimeError::other(format!("the engine cannot export the image: {}", error_message(&error)));
        Ok(docker.export_image(&format!("sha256:{}", image.id), None::<ExportImageOptions>).map_err(failed).boxed())
    }

    async fn delete_image(&self, image: &StoredImage) -> Result<bool, RuntimeError> {
        // Podman answers a request for an unknown id without its algorithm with a server error.
        let id = format!("sha256:{}", image.id);
        let Some(current) = self.inspect_image(&id).await? else { return Ok(true) };
        let tags: Vec<_> = current.repo_tags.iter().flatten().filter(|name| is_name(name) && !name.contains('@')).collect();
        // An engine removes all tags but the last one even if a container uses the image, so the containers are checked first.
        if tags.iter().any(|tag| !image.tags.contains(&normalize(tag))) || self.used_images().await?.contains(&image.id) {
            return Ok(false);
        }
        // Without force, an engine deletes an image by its id only if at most one name is left.
        for reference in tags.into_iter().chain(current.repo_digests.iter().flatten()).chain([&id]) {
            match self.inspect_image(reference).await? {
                Some(found) if found.id.as_deref().map(bare_id).as_ref() == Some(&image.id) => {}
                // The name is gone with an earlier one, or a pull has moved it to another image.
                _ => continue,
            }
            if !self.remove_reference(reference).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl Containers {
    pub(super) async fn inspect_image(&self, reference: &str) -> Result<Option<ImageInspect>, RuntimeError> {
        match super::inspect::inspect(&self.client, reference).await? {
            Ok(found) => Ok(Some(found)),
            Err(error) if status(&error) == Some(404) => Ok(None),
            Err(error) => Err(self.failed(&format!("cannot inspect image '{reference}'"), &error)),
        }
    }

    /// The container has these settings too, but mixed with the values of secrets.
    pub(crate) async fn image_settings(&self, instance: InstanceId) -> Result<ImageSettings, RuntimeError> {
        let id = self.inspect(instance).await?.and_then(|container| base_image(&container).cloned().or(container.image));
        let Some(id) = id else { return Ok(ImageSettings::default()) };
        let config = self.inspect_image(&id).await?.and_then(|image| image.config).unwrap_or_default();
        Ok(ImageSettings {
            working_dir: config.working_dir,
            environment: config.env.unwrap_or_default(),
            volumes: config.volumes.into_iter().flatten().collect(),
        })
    }

    /// Returns false if a container or another image needs the image.
    pub(crate) async fn remove_reference(&self, reference: &str) -> Result<bool, RuntimeError> {
        // The parents of an image can belong to another program.
        let options = RemoveImageOptions { force: false, noprune: true, ..RemoveImageOptions::default() };
        let remove = |docker: bollard::Docker| async move { docker.remove_image(reference, Some(options), None).await };
        match self.client.request_within(FILES_TIMEOUT, remove).await? {
            Ok(_) => Ok(true),
            Err(error) if status(&error) == Some(404) => Ok(true),
            Err(error) if status(&error) == Some(409) || error_message(&error).contains("in use") => Ok(false),
            Err(error) => Err(self.failed(&format!("cannot delete image '{reference}'"), &error)),
        }
    }
}

fn normalize(reference: &str) -> String {
    let (name, tag) = split(reference);
    format!("{}{}{tag}", short_name(name), if is_digest(tag) { '@' } else { ':' })
}

/// Podman omits the algorithm in some replies.
fn bare_id(id: &str) -> String {
    id.strip_prefix("sha256:").unwrap_or(id).to_owned()
}

/// Engines list `<none>:<none>` for an image without a name.
fn is_name(name: &str) -> bool {
    !name.contains("<none>") && !name.starts_with("sha256:")
}

fn from_inspection(image: ImageInspect) -> StoredImage {
    let created = image.created.and_then(|text| text.parse().ok()).unwrap_or_default();
    let names = image.repo_tags.iter().chain(&image.repo_digests).flatten();
    stored(&image.id.unwrap_or_default(), names, image.size.unwrap_or(0), created)
}

fn stored<'a>(id: &str, names: impl Iterator<Item = &'a String>, size: i64, created: Timestamp) -> StoredImage {
    let names = names.filter(|name| is_name(name)).map(|name| normalize(name));
    let (mut digests, tags): (BTreeSet<_>, _) = names.partition(|name| name.contains('@'));
    // Podman gives a digest also to the images that it builds.
    digests.retain(|name| registry_of(name) != "localhost");
    StoredImage { id: bare_id(id), tags, digests, size: size.max(0) as u64, created }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_engines_give_an_image_the_same_names() {
        let names = |names: &[&str]| {
            let names: Vec<_> = names.iter().map(ToString::to_string).collect();
            let image = stored("sha256:id", names.iter(), 1, Timestamp(0));
            assert_eq!(image.id, "id");
            image.names().cloned().collect::<Vec<_>>()
        };
        assert_eq!(names(&["app:1", "app@sha256:aa"]), ["app:1", "app@sha256:aa"]);
        assert_eq!(names(&["docker.io/library/app@sha256:aa", "docker.io/library/app:1"]), ["app:1", "app@sha256:aa"]);
        assert_eq!(names(&["localhost/app:1", "localhost/app@sha256:aa"]), ["localhost/app:1"]);
        assert!(names(&["<none>:<none>", "<none>@<none>"]).is_empty());
        assert_eq!(normalize("r:5000/app"), "r:5000/app:latest");
        assert_eq!(normalize("r:5000/app:1@sha256:aa"), "r:5000/app@sha256:aa");
    }
}
