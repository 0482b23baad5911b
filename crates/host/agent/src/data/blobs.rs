//! Reads the blobs of stored images from any control node, on other connections than the session.

mod control_nodes;
mod download;

use std::sync::Arc;

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _};
use ring_runtime::{BlobSource, BlobStream, ImageSource, RuntimeError};
use ring_types::image::Blob;
use ring_types::{Name, PullProgress};

pub(crate) use self::control_nodes::Blobs;
use self::control_nodes::Source;
pub(crate) use self::control_nodes::StoredImages;

impl Blobs {
    /// None if the reference is not one of `images`.
    pub(crate) fn image(self: &Arc<Self>, namespace: &Name, reference: &str, images: &StoredImages) -> Option<ImageSource> {
        let contents = images.get(reference)?.clone();
        let source = Source {
            blobs: Arc::clone(self),
            namespace: namespace.clone(),
            reference: reference.into(),
            idle: Arc::default(),
            progress: Arc::default(),
        };
        Some(ImageSource { contents, blobs: Arc::new(source) })
    }
}

#[async_trait]
impl BlobSource for Source {
    async fn open(&self, blob: &Blob) -> Result<BlobStream, RuntimeError> {
        let progress = Arc::clone(&self.progress);
        let count = move |bytes: u64, total: u64| {
            let mut progress = ring_support::lock(&progress);
            let sum = progress.unwrap_or_default();
            *progress = Some(PullProgress { bytes: sum.bytes + bytes, total: sum.total + total });
        };
        count(0, blob.size);
        Ok(download::start(self.clone(), blob.clone()).inspect_ok(move |part| count(part.len() as u64, 0)).boxed())
    }

    fn progress(&self) -> Option<PullProgress> {
        *ring_support::lock(&self.progress)
    }
}
