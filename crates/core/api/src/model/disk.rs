//! The disks of nodes, and the clean-up of images.

use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A file system with data of the agent, Docker or Podman.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeDisk {
    /// Name of the node.
    pub node: String,
    /// A data directory on the file system.
    pub path: String,
    /// Used and free bytes, without those that are reserved for root.
    pub total_bytes: u64,
    /// Free bytes.
    pub free_bytes: u64,
    /// The file system is nearly full.
    pub pressure: bool,
}

/// Body of `POST /nodes/{id}/prune`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct PruneImages {
    /// Also delete the versions that are kept for rollbacks, and unrecorded images of the repositories that ring pulls from.
    pub all: bool,
    /// Only list the images.
    pub dry_run: bool,
    /// Start nothing, and return the progress of the clean-up with this id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follow: Option<u32>,
}

/// The result of a clean-up so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PrunedImages {
    /// Id of the clean-up, for `follow`.
    pub id: u32,
    /// The clean-up has ended. Otherwise it continues on the node.
    pub done: bool,
    /// Number of deleted images. In a dry run: the number of images that would be deleted.
    pub count: u32,
    /// The first 2,000 of these images.
    pub images: Vec<PrunedImage>,
    /// Measured growth of the free space. 0 in a dry run, and for an engine on another host.
    pub freed_bytes: u64,
    /// Why images could not be listed or deleted.
    pub errors: Vec<String>,
}

/// An image of a clean-up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PrunedImage {
    /// `docker` or `podman`.
    pub runtime: String,
    /// Its tag, else its digest or id.
    pub name: String,
    /// Size, including layers that other images share.
    pub size_bytes: u64,
    /// Time of the last use. Null if the node has no record that ring pulled the image.
    pub last_used: Option<Timestamp>,
}
