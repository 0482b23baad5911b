//! Looks for images and volumes in the engine.

use hyper::Method;
use serde::Deserialize;

use super::program::Engine;
use super::receiver::REPOSITORY;
use crate::push::error::{Error, Result};

#[derive(Clone, Debug)]
pub struct LocalImage {
    /// The id in the engine. With the containerd store, it is not the digest of the config.
    pub id: String,
    pub platform: String,
    /// Each repository with its digest.
    pub(super) digests: Vec<(String, String)>,
    /// Docker records these repositories since version 29.2.
    pub(super) pulled_from: Vec<String>,
    pub(super) has_tag: bool,
    pub(super) size: u64,
    pub(super) layers: Vec<String>,
    /// The digest that the export must have, if only a tag has led to this image.
    pub(super) built_digest: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspected {
    id: String,
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    size: u64,
    repo_tags: Option<Vec<String>>,
    repo_digests: Option<Vec<String>>,
    #[serde(default)]
    identity: serde_json::Value,
    #[serde(rename = "RootFS")]
    root_fs: Option<RootFs>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RootFs {
    layers: Option<Vec<String>>,
}

impl Engine {
    /// Returns the names of all volumes.
    pub async fn volumes(&self) -> Result<Vec<String>> {
        Ok(String::from_utf8_lossy(&self.run(&["volume", "ls", "--quiet"]).await?).lines().map(str::to_owned).collect())
    }

    /// Returns the image with this name or id. It never pulls.
    pub async fn find(&self, reference: &str) -> Result<Option<LocalImage>> {
        self.inspect(reference, None).await
    }

    /// Like [`Self::find`]. Of an image with several platforms, it selects the first of `platforms` that the engine has.
    pub async fn find_for(&self, reference: &str, platforms: &[String]) -> Result<Option<LocalImage>> {
        let Some(found) = self.find(reference).await? else { return Ok(None) };
        for platform in platforms.iter().take_while(|platform| self.has_containerd_store && **platform != found.platform) {
            // The command fails without this platform, and before Docker 28.1.
            if let Ok(Some(variant)) = self.inspect(reference, Some(platform)).await
                && !variant.layers.is_empty()
            {
                // The engine cannot look up the id of a variant.
                return Ok(Some(LocalImage { platform: variant.platform, size: variant.size, layers: variant.layers, ..found }));
            }
        }
        Ok(Some(found))
    }

    async fn inspect(&self, reference: &str, platform: Option<&str>) -> Result<Option<LocalImage>> {
        let selection = platform.into_iter().flat_map(|platform| ["--platform", platform]);
        let arguments: Vec<_> = ["image", "inspect"].into_iter().chain(selection).chain(["--", reference]).collect();
        let asked = match self.socket.as_ref().filter(|_| platform.is_none()) {
            Some(socket) => socket.image(Method::GET, reference, "/json").await.ok(),
            None => None,
        };
        let parsed = match asked {
            Some(None) => return Ok(None),
            Some(Some(body)) => serde_json::from_slice(&body),
            // The program also explains each failure of the socket.
            None => match self.run(&arguments).await {
                Err(Error::Engine { reason, .. }) if is_unknown_image(&reason) => return Ok(None),
                output => serde_json::from_slice(&output?).map(|[image]: [Inspected; 1]| image),
            },
        };
        let image = parsed.map_err(|error| self.error(&arguments, error.to_string()))?;
        let is_temporary = |name: &str| name.starts_with("127.0.0.1:") && name.contains(REPOSITORY);
        // Podman gives its own builds a digest in the repository `localhost`.
        let digests = image.repo_digests.iter().flatten().filter(|name| !name.starts_with("localhost/") && !is_temporary(name));
        let pulls = image.identity["Pull"].as_array().into_iter().flatten();
        Ok(Some(LocalImage {
            id: format!("sha256:{}", image.id.trim_start_matches("sha256:")),
            platform: format!("{}/{}", image.os, image.architecture),
            digests: digests.filter_map(|name| name.split_once('@')).map(|(name, digest)| (name.into(), digest.into())).collect(),
            pulled_from: pulls.filter_map(|pull| pull["Repository"].as_str().map(str::to_owned)).collect(),
            has_tag: image.repo_tags.iter().flatten().any(|name| !is_temporary(name)),
            size: image.size,
            layers: image.root_fs.and_then(|root| root.layers).unwrap_or_default(),
            built_digest: None,
        }))
    }
}

/// The exit code does not distinguish a missing image from a broken engine.
fn is_unknown_image(reason: &str) -> bool {
    ["no such image", "image not known"].iter().any(|text| reason.to_lowercase().contains(text))
}
