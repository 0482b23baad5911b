//! Images that the cluster stores: their source, and their names on a host.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use ring_types::image::{Blob, ImageContents, PREFIX};
use ring_types::{Name, PullProgress, StartFailure};

use crate::{Prepared, RuntimeError, Workload};

/// The uncompressed bytes of a blob. They are verified only when the stream has ended without an error.
pub type BlobStream = BoxStream<'static, Result<Bytes, RuntimeError>>;

/// Reads the blobs that one instance may use.
#[async_trait]
pub trait BlobSource: Send + Sync + 'static {
    /// The stream returns an error for a wrong size or digest, and when it makes no progress.
    async fn open(&self, blob: &Blob) -> Result<BlobStream, RuntimeError>;

    /// The bytes of all blobs that were opened. None before the first one.
    fn progress(&self) -> Option<PullProgress> {
        None
    }
}

/// The stored image of an instance.
#[derive(Clone)]
pub struct ImageSource {
    pub contents: ImageContents,
    pub blobs: Arc<dyn BlobSource>,
}

impl Workload {
    /// The result of a preparation from `source`. A copy stands for the digest in the registry.
    pub fn prepared_from(&self, source: &ImageSource) -> Prepared {
        let of_registry = self.image_digest.clone().filter(|_| !is_stored(&self.spec.image));
        Prepared { image_digest: of_registry.or_else(|| Some(source.contents.digest.clone())), from_registry: true }
    }

    /// None for an image of a registry or of the host. Without a source, the name of a stored image is an error, because the
    /// host may have an image of another namespace under it.
    pub fn image_source(&self) -> Result<Option<&ImageSource>, RuntimeError> {
        if self.stored_image.is_none() && is_stored(&self.spec.image) {
            let (image, namespace) = (&self.spec.image, &self.spec.namespace);
            let message = format!("namespace '{namespace}' has no stored image '{image}': upload it with `ring image push`");
            return Err(RuntimeError::start(StartFailure::ImageNotFound, message));
        }
        Ok(self.stored_image.as_ref())
    }
}

pub(crate) fn is_stored(image: &str) -> bool {
    image.starts_with(PREFIX)
}

/// The namespace is the tag, because the name of a repository cannot contain all its characters.
pub(crate) fn local_tag(repository: &str, digest: &str, namespace: &Name) -> String {
    // Engines reject most sequences of separators, but not those of hyphens.
    let name = repository.trim_start_matches(PREFIX).replace(['.', '_'], "-");
    format!("{PREFIX}{name}/{}:{namespace}", digest.trim_start_matches("sha256:"))
}

/// Whether an engine has an image with these tags and digests only as a stored image. No other reference may select it, because
/// an engine also finds it by its id, for any namespace.
pub fn is_only_stored<'a>(names: impl IntoIterator<Item = &'a String>) -> bool {
    let mut names = names.into_iter().peekable();
    names.peek().is_some() && names.all(|name| is_stored(name))
}
