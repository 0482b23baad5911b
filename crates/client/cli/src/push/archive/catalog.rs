//! Lists the images of an archive from `manifest.json` of Docker and `index.json` of OCI.

use std::collections::BTreeMap;
use std::io;

use ring_types::image::is_digest;
use serde::Deserialize;

use super::files::Files;
use crate::push::config::Config;

/// Limits the work for indexes that refer to each other.
const MAX_MANIFESTS: usize = 1000;
const NAME_ANNOTATIONS: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
const CONFIG_TYPES: [&str; 2] = ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];

#[derive(Clone, Debug)]
pub(super) struct Image {
    pub(super) names: Vec<String>,
    pub(super) config: Config,
    /// The names of the files, in the order of the layers of the config.
    pub(super) layers: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An index or the manifest of one image.
#[derive(Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

impl Descriptor {
    fn file(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

/// Reads both lists, because `manifest.json` has only one platform, and `index.json` can omit images without a tag.
pub(super) fn read(files: &Files) -> io::Result<Vec<Image>> {
    let mut images: Vec<Image> = Vec::new();
    for image in saved_images(files)?.into_iter().chain(oci_images(files)?) {
        match images.iter_mut().find(|known| known.config.digest == image.config.digest) {
            Some(known) => known.names.extend(image.names),
            // BuildKit stores attestations as images for this platform.
            None if image.config.platform == "unknown/unknown" => {}
            None => images.push(image),
        }
    }
    if images.is_empty() {
        return Err(io::Error::other("it has no manifest.json or index.json that lists an image"));
    }
    Ok(images)
}

fn saved_images(files: &Files) -> io::Result<Vec<Image>> {
    if !files.has("manifest.json") {
        return Ok(Vec::new());
    }
    let saved: Option<Vec<SavedImage>> = files.parse("manifest.json", |bytes| serde_json::from_slice(&bytes))?;
    let read = |one: SavedImage| image(files, &one.config, one.repo_tags.unwrap_or_default(), one.layers.unwrap_or_default());
    saved.into_iter().flatten().map(read).collect()
}

fn oci_images(files: &Files) -> io::Result<Vec<Image>> {
    let (mut images, mut pending) = (Vec::new(), vec![("index.json".to_owned(), Vec::new())]);
    for _ in 0..MAX_MANIFESTS {
        let Some((file, names)) = pending.pop() else { return Ok(images) };
        // The containerd store also lists the platforms that it has not pulled.
        if !files.has(&file) {
            continue;
        }
        let manifest: Manifest = files.parse(&file, |bytes| serde_json::from_slice(&bytes))?;
        for child in manifest.manifests.iter().flatten().rev() {
            let own = NAME_ANNOTATIONS.iter().find_map(|key| child.annotations.get(*key));
            pending.push((child.file(), names.iter().chain(own).cloned().collect()));
        }
        if let Some(config) = manifest.config.filter(|one| CONFIG_TYPES.contains(&&*one.media_type) && files.has(&one.file())) {
            images.push(image(files, &config.file(), names, manifest.layers.iter().flatten().map(Descriptor::file).collect())?);
        }
    }
    Err(io::Error::other(format!("it has more than {MAX_MANIFESTS} manifests")))
}

fn image(files: &Files, file: &str, names: Vec<String>, layers: Vec<String>) -> io::Result<Image> {
    let config = files.parse(file, Config::parse)?;
    // Only the file name reveals a damaged config, because the digest of the image follows from its bytes.
    let hex = file.trim_end_matches(".json").rsplit(['/', ':']).next().unwrap_or_default();
    if is_digest(&format!("sha256:{hex}")) && !config.digest.ends_with(hex) {
        return Err(io::Error::other(format!("{file} does not match its digest")));
    }
    if config.layers.len() != layers.len() {
        return Err(io::Error::other(format!("{file} and its manifest have different numbers of layers")));
    }
    Ok(Image { names, config, layers })
}
