//! Provides the root file systems of OCI images.

use std::path::PathBuf;

use async_trait::async_trait;
use ring_runtime::{ImageCheck, RuntimeError, Workload};
use serde::{Deserialize, Serialize};

/// Root file system of an OCI image, and its default process settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootImage {
    /// File with the read-only file system. Instances share it.
    pub disk: PathBuf,
    /// Digest of the image.
    pub digest: String,
    /// A registry knows the digest. False for images that were built on the host.
    #[serde(default)]
    pub from_registry: bool,
    /// Entry point.
    pub entrypoint: Vec<String>,
    /// Default arguments of the entry point.
    pub cmd: Vec<String>,
    /// Environment variables as `NAME=value`.
    pub env: Vec<String>,
    /// User name or id, and optionally a colon and the group. None means root.
    pub user: Option<String>,
    /// Working directory. None means `/`.
    pub working_dir: Option<String>,
    /// Name or number of the stop signal. None means SIGTERM.
    pub stop_signal: Option<String>,
    /// The paths of `VOLUME`, as the image spells them. None means unknown: earlier releases cached images without them.
    #[serde(default)]
    pub volumes: Option<Vec<String>>,
    /// The `HEALTHCHECK`, which can be empty. None means unknown, as for `volumes`.
    #[serde(default)]
    pub check: Option<Box<ImageCheck>>,
}

/// Provides the root file system for the image of a workload.
#[async_trait]
pub trait RootfsProvider: Send + Sync + 'static {
    /// Gets the image according to the pull policy of the workload. This can take minutes. Dropping the future cancels it. The
    /// file remains as long as an instance uses it.
    async fn ensure(&self, workload: &Workload) -> Result<RootImage, RuntimeError>;
}
