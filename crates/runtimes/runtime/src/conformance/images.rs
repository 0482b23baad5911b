//! Stored images in memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream};
use ring_types::StartFailure;
use ring_types::image::{Blob, ImageContents};
use serde_json::{Value, json};

use crate::{BlobSource, BlobStream, ImageSource, RuntimeError};

/// One image. It counts the requests for its blobs.
pub struct MemoryImage {
    pub contents: ImageContents,
    /// Each stream ends with an error, as after a wrong digest.
    pub is_damaged: bool,
    blobs: BTreeMap<String, Bytes>,
    opened: Mutex<Vec<Blob>>,
}

impl MemoryImage {
    /// `settings` is the field `config` of the image, and `sha256` returns hexadecimal digits.
    pub fn new(settings: &Value, layers: &[&[u8]], sha256: fn(&[u8]) -> String) -> Self {
        let mut blobs = BTreeMap::new();
        let mut add = |bytes: &[u8]| {
            let blob = Blob { digest: format!("sha256:{}", sha256(bytes)), size: bytes.len() as u64 };
            blobs.insert(blob.digest.clone(), Bytes::copy_from_slice(bytes));
            blob
        };
        let layers: Vec<_> = layers.iter().map(|layer| add(layer)).collect();
        let rootfs = json!({ "type": "layers", "diff_ids": layers.iter().map(|layer| &layer.digest).collect::<Vec<_>>() });
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let config = json!({ "os": "linux", "architecture": architecture, "config": settings, "rootfs": rootfs });
        let config = add(config.to_string().as_bytes());
        let contents = ImageContents { digest: config.digest.clone(), config, layers };
        Self { contents, is_damaged: false, blobs, opened: Mutex::default() }
    }

    pub fn source(self: &Arc<Self>) -> ImageSource {
        ImageSource { contents: self.contents.clone(), blobs: Arc::<Self>::clone(self) }
    }

    /// The number of requests for the config and for each layer.
    pub fn requests(&self) -> Vec<usize> {
        let opened = self.opened.lock().expect("lock");
        self.contents.blobs().map(|blob| opened.iter().filter(|other| *other == blob).count()).collect()
    }
}

#[async_trait]
impl BlobSource for MemoryImage {
    async fn open(&self, blob: &Blob) -> Result<BlobStream, RuntimeError> {
        self.opened.lock().expect("lock").push(blob.clone());
        let error = self.is_damaged.then(|| Err(RuntimeError::start(StartFailure::ImagePull, "damaged")));
        Ok(stream::iter([Ok(self.blobs[&blob.digest].clone())].into_iter().chain(error)).boxed())
    }
}
