//! Small images, and a client that pushes them as `shop/web`.

use std::path::PathBuf;
use std::sync::Arc;

use ring_api::client::{Client, ClientError};
use ring_api::model::CommitImage;
use ring_image_store::{BlobKey, Disk};
use ring_server::node::{BlobOptions, Settings};
use ring_server::pki::HostFiles;
use ring_store::Cipher;
use ring_types::Name;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::support::TestControlNode;

const PART: usize = 20_000;

pub(super) struct TestImage {
    pub(super) config: Vec<u8>,
    pub(super) layers: Vec<Vec<u8>>,
}

pub(super) fn shop() -> Name {
    Name::new("shop").unwrap()
}

pub(super) fn digest(blob: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(blob)))
}

pub(super) fn commit(config: &[u8], tag: &str) -> CommitImage {
    CommitImage::new("web", Some(tag), &digest(config))
}

pub(super) fn manifest(image: &str) -> Value {
    json!({ "deployments": { "web": { "name": "web", "namespace": "shop", "image": format!("ring.internal/{image}") } } })
}

/// Settings with room for a config and this number of layers.
pub(super) fn with_quota(layers: u64) -> Settings {
    Settings { blobs: BlobOptions { quota: layers * 65_536 + 4096, ..BlobOptions::default() }, ..Settings::default() }
}

pub(super) async fn send_part(client: &Client, blob: &[u8], offset: u64) -> Result<u64, ClientError> {
    let frame = zstd::bulk::compress(blob[offset as usize..].chunks(PART).next().unwrap(), 1).unwrap();
    client.upload_blob_part(&shop(), &digest(blob), blob.len() as u64, offset, frame).await
}

impl TestImage {
    /// Each number gives a layer of four parts that do not compress.
    pub(super) fn new(layers: &[u8]) -> Self {
        let layer = |seed| (0..2000).flat_map(|i| Sha256::digest(format!("{seed} {i}"))).collect::<Vec<u8>>();
        let layers: Vec<_> = layers.iter().map(layer).collect();
        let rootfs = json!({ "diff_ids": layers.iter().map(|layer| digest(layer)).collect::<Vec<_>>() });
        Self { config: json!({ "os": "linux", "architecture": "amd64", "rootfs": rootfs }).to_string().into(), layers }
    }

    /// Returns the number of uploaded blobs.
    pub(super) async fn push(&self, client: &Client, tag: &str) -> Result<usize, ClientError> {
        let blobs = || self.layers.iter().chain([&self.config]);
        let mut missing = client.missing_blobs(&shop(), &blobs().map(|blob| digest(blob)).collect::<Vec<_>>()).await?;
        let mut uploaded = 0;
        for _ in 0..3 {
            uploaded += missing.len();
            for mut upload in missing {
                let blob = blobs().find(|blob| digest(blob) == upload.digest).unwrap();
                while upload.offset < blob.len() as u64 {
                    upload.offset = send_part(client, blob, upload.offset).await?;
                }
            }
            missing = client.commit_image(&shop(), &commit(&self.config, tag)).await?.missing;
            if missing.is_empty() {
                return Ok(uploaded);
            }
        }
        panic!("still missing: {missing:?}");
    }

    pub(super) fn file(&self, control: &TestControlNode, layer: usize) -> PathBuf {
        control.dir.path().join(format!("blobs/shop/{}.blob", hex::encode(Sha256::digest(&self.layers[layer]))))
    }

    /// Changes the last part of the first layer. It keeps the time of the file, as a failing disk would.
    pub(super) fn damage(&self, control: &TestControlNode) {
        let file = std::fs::File::options().write(true).open(self.file(control, 0)).unwrap();
        let before = file.metadata().unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, b"damage", before.len() - 10).unwrap();
        file.set_modified(before.modified().unwrap()).unwrap();
    }

    pub(super) fn is_intact_on(&self, control: &TestControlNode) -> bool {
        (0..self.layers.len()).all(|layer| self.stored_layer(control, layer).as_ref() == Some(&self.layers[layer]))
    }

    /// Reads a copy of the file, because a reader deletes a damaged one.
    fn stored_layer(&self, control: &TestControlNode, layer: usize) -> Option<Vec<u8>> {
        let (dir, file) = (tempfile::tempdir().unwrap(), self.file(control, layer));
        let copy = dir.path().join(file.strip_prefix(control.dir.path()).unwrap());
        std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
        std::fs::copy(file, copy).ok()?;
        let secret = HostFiles::new(control.dir.path()).secret_key().unwrap().unwrap();
        let disk = Disk::open(dir.path(), Cipher::new(&secret.derive(&[b"ring/blobs"])), BlobOptions::default()).unwrap();
        let parts = Arc::new(disk).read(&BlobKey::new(&shop(), &digest(&self.layers[layer])).unwrap(), 0).ok()?;
        let frames: Vec<_> = parts.map(|part| Some(part.ok()?.0.frame)).collect::<Option<_>>()?;
        zstd::decode_all(frames.concat().as_slice()).ok()
    }
}
