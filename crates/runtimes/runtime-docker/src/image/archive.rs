//! Streams a stored image in the format of `docker save`.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use ring_runtime::{BlobStream, ImageSource, RuntimeError};
use ring_types::image::Blob;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::config::Engine;

const BLOCK: u64 = 512;
/// Two empty blocks end an archive.
static ZEROS: [u8; 1024] = [0; 1024];

/// The archive without the content of the lowest `present` layers. Blobs are opened one after the other.
pub(super) fn archive(source: &ImageSource, tag: &str, present: usize, engine: Engine) -> BlobStream {
    let (config, layers) = (&source.contents.config, &source.contents.layers);
    // An image can contain the same layer twice.
    let mut names = BTreeSet::new();
    let mut entries = Vec::new();
    for blob in layers.iter().skip(present).chain([config]).filter(|blob| names.insert(name(blob))) {
        let (blobs, wanted) = (Arc::clone(&source.blobs), blob.clone());
        entries.push(entry(&name(blob), blob.size, stream::once(async move { blobs.open(&wanted).await }).try_flatten().boxed()));
    }
    // Podman requires a file for each layer, but reads only those that it lacks. Docker gets no such file, because the image store
    // of containerd would accept it as the layer.
    if engine == Engine::Podman {
        let skipped = layers.iter().map(name).filter(|name| names.insert(name.clone()));
        entries.extend(skipped.map(|name| entry(&name, 0, stream::empty().boxed())));
    }
    // The manifest comes last, so that an engine can load the archive only after all blobs were verified.
    let manifest = json!([{ "Config": name(config), "RepoTags": [tag], "Layers": layers.iter().map(name).collect::<Vec<_>>() }]);
    if engine == Engine::Docker {
        entries.extend(oci_layout(source, tag));
    }
    entries.push(json_entry("manifest.json", &manifest));
    stream::iter(entries).flatten().chain(stream::iter([Ok(Bytes::from_static(&ZEROS))])).boxed()
}

/// The image store of containerd prefers these files, and only with them accepts that a layer is missing. The classic one ignores them.
fn oci_layout(source: &ImageSource, tag: &str) -> [BlobStream; 3] {
    let media_type = |kind: &str| format!("application/vnd.oci.image.{kind}");
    let describe = |kind, blob: &Blob| json!({ "mediaType": media_type(kind), "digest": blob.digest, "size": blob.size });
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": media_type("manifest.v1+json"),
        "config": describe("config.v1+json", &source.contents.config),
        "layers": source.contents.layers.iter().map(|layer| describe("layer.v1.tar", layer)).collect::<Vec<_>>(),
    });
    let text = manifest.to_string();
    let blob = Blob { digest: format!("sha256:{}", hex::encode(Sha256::digest(&text))), size: text.len() as u64 };
    let mut named = describe("manifest.v1+json", &blob);
    named["annotations"] = json!({ "io.containerd.image.name": tag });
    [
        json_entry(&name(&blob), &manifest),
        json_entry("oci-layout", &json!({ "imageLayoutVersion": "1.0.0" })),
        json_entry("index.json", &json!({ "schemaVersion": 2, "manifests": [named] })),
    ]
}

fn json_entry(name: &str, value: &Value) -> BlobStream {
    let bytes = Bytes::from(value.to_string());
    entry(name, bytes.len() as u64, stream::iter([Ok(bytes)]).boxed())
}

fn name(blob: &Blob) -> String {
    format!("blobs/{}", blob.digest.replace(':', "/"))
}

fn entry(name: &str, size: u64, content: BlobStream) -> BlobStream {
    let padding = Bytes::from_static(&ZEROS[..(size.next_multiple_of(BLOCK) - size) as usize]);
    stream::iter([header(name, size)]).chain(content).chain(stream::iter([Ok(padding)])).boxed()
}

fn header(name: &str, size: u64) -> Result<Bytes, RuntimeError> {
    let mut header = tar::Header::new_gnu();
    header.set_path(name).map_err(|error| RuntimeError::other(format!("cannot add '{name}' to an archive: {error}")))?;
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(size);
    header.set_mode(0o600);
    header.set_cksum();
    Ok(Bytes::copy_from_slice(header.as_bytes()))
}
