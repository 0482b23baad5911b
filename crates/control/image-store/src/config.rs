//! Reads the platform and the layers from the config file of an image.

use ring_state::limits::LAYERS_PER_IMAGE;
use serde::Deserialize;

use crate::error::{Error, Result};
use crate::key::BlobKey;

const MAX_BYTES: u64 = 4 << 20;

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    os: String,
    #[serde(default)]
    architecture: String,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    /// Engines omit the list for an image without layers.
    diff_ids: Option<Vec<String>>,
}

pub(crate) struct Config {
    /// Empty for uploaded files.
    pub(crate) platform: String,
    pub(crate) layers: Vec<BlobKey>,
}

fn invalid(key: &BlobKey, cause: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("the image config {} is invalid: {cause}; build the image again", key.digest()))
}

impl Config {
    pub(crate) fn check_size(key: &BlobKey, size: u64) -> Result<()> {
        if size > MAX_BYTES { Err(invalid(key, format!("it has more than {MAX_BYTES} bytes"))) } else { Ok(()) }
    }

    pub(crate) fn parse(key: &BlobKey, json: &[u8]) -> Result<Self> {
        // The text of the error can quote the blob.
        let file = serde_json::from_slice(json).map_err(|_| invalid(key, "it is not JSON with rootfs.diff_ids"))?;
        let File { os, architecture, rootfs: RootFs { diff_ids } } = file;
        let is_word = |text: &str| (1..=32).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let platform = if os.is_empty() && architecture.is_empty() {
            String::new()
        } else if is_word(&os) && is_word(&architecture) {
            format!("{os}/{architecture}")
        } else {
            return Err(invalid(key, "os and architecture must be words such as linux and amd64"));
        };
        let digests = diff_ids.unwrap_or_default();
        if digests.len() > LAYERS_PER_IMAGE {
            return Err(invalid(key, format!("it has more than {LAYERS_PER_IMAGE} layers")));
        }
        let layers: Result<_> = digests.iter().map(|digest| BlobKey::new(&key.namespace, digest)).collect();
        Ok(Self { platform, layers: layers.map_err(|error| invalid(key, error))? })
    }
}
