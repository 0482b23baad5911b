//! The config file of an image.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::json;

use crate::push::hashing::blob_of;

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) bytes: Vec<u8>,
    pub(crate) digest: String,
    pub(crate) platform: String,
    pub(crate) layers: Vec<String>,
}

#[derive(Deserialize)]
struct Fields {
    os: String,
    architecture: String,
    variant: Option<String>,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<String>>,
}

impl Config {
    pub(crate) fn parse(bytes: Vec<u8>) -> serde_json::Result<Self> {
        let Fields { os, architecture, variant, rootfs } = serde_json::from_slice(&bytes)?;
        let variant = variant.filter(|name| !name.is_empty()).map_or_default(|name| format!("/{name}"));
        let platform = format!("{os}/{architecture}{variant}");
        Ok(Self { digest: blob_of(&bytes).digest, bytes, platform, layers: rootfs.diff_ids.unwrap_or_default() })
    }

    /// These bytes define the digest of an upload. A change of them would restart each deployment with an upload.
    /// The agent needs `exclude`, because a newly excluded path would look like a deleted one.
    pub(crate) fn of_upload(layers: Vec<String>, exclude: &BTreeSet<PathBuf>) -> Self {
        let rootfs = format!(r#"{{"type":"layers","diff_ids":{}}}"#, json!(layers));
        let exclude = if exclude.is_empty() { String::new() } else { format!(r#","exclude":{}"#, json!(exclude)) };
        let bytes = format!(r#"{{"architecture":"","os":"","rootfs":{rootfs}{exclude}}}"#).into_bytes();
        Self { digest: blob_of(&bytes).digest, bytes, platform: String::new(), layers }
    }

    /// The variant counts only if both sides have one.
    pub(crate) fn has_platform(&self, platform: &str) -> bool {
        self.platform.split('/').zip(platform.split('/')).all(|(own, wanted)| own == wanted)
    }
}
