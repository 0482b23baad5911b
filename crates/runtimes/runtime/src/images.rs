//! The images of an engine that never deletes images itself. The agent decides which of them to delete.

use std::collections::BTreeSet;
use std::path::PathBuf;

use async_trait::async_trait;
use ring_types::Timestamp;

use crate::error::RuntimeError;

/// An image on the host. Its names have the form of [`ImageStore::normalize`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredImage {
    /// Id in the engine.
    pub id: String,
    /// Names of the form `repository:tag`.
    pub tags: BTreeSet<String>,
    /// Names of the form `repository@digest`. An image without one was built or loaded on the host.
    pub digests: BTreeSet<String>,
    /// Size in bytes, including layers that other images share.
    pub size: u64,
    /// Time when the image was built.
    pub created: Timestamp,
}

impl StoredImage {
    /// The tags, followed by the digests.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.tags.iter().chain(&self.digests)
    }
}

/// Operations on the images of one engine. Other programs may use the same engine.
#[async_trait]
pub trait ImageStore: Send + Sync {
    /// Directories of this host in which the engine stores data. The first one has the images. Empty for a remote engine, and
    /// until a probe has succeeded.
    fn directories(&self) -> Vec<PathBuf>;

    /// The shortest complete form of a reference: `docker.io/library/app` becomes `app:latest`.
    fn normalize(&self, reference: &str) -> String;

    /// The image with this reference.
    async fn find_image(&self, reference: &str) -> Result<Option<StoredImage>, RuntimeError>;

    async fn images(&self) -> Result<Vec<StoredImage>, RuntimeError>;

    /// Ids of the images of all containers in any state, including those of other programs.
    async fn used_images(&self) -> Result<BTreeSet<String>, RuntimeError>;

    /// The image in the format of `docker save`.
    async fn export_image(&self, image: &StoredImage) -> Result<crate::BlobStream, RuntimeError>;

    /// Deletes an image without force. Returns false if it stays, because it has got a container or another tag.
    async fn delete_image(&self, image: &StoredImage) -> Result<bool, RuntimeError>;
}
