//! Images that the control nodes store, and the steps of a push.

use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An image that deployments of its namespace use as `ring.internal/NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Image {
    /// Namespace.
    pub namespace: String,
    /// Without `ring.internal/`.
    pub name: String,
    /// A push moves its tag from the older image of the name.
    pub tags: Vec<String>,
    /// SHA-256 of the config file, as `sha256:HEX`.
    pub digest: String,
    /// Such as `linux/amd64`. Empty for uploaded files.
    pub platform: String,
    /// Uncompressed, including shared layers.
    pub size_bytes: u64,
    /// Time of the last push.
    pub pushed_at: Timestamp,
    /// The objects that prevent a deletion, such as `deployment web` or `release shop`.
    pub used_by: Vec<String>,
    /// Reachable control nodes that have the complete image.
    pub copies: u32,
    /// No reachable control node has one of the blobs. Another push repairs the image.
    pub missing: bool,
}

/// A platform for which a client can build images.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodePlatform {
    /// Such as `linux/amd64`.
    pub platform: String,
    /// Number of nodes that are not lost.
    pub nodes: u32,
}

/// Asks which blobs a push has to upload. A blob is a config file or an uncompressed layer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FindMissingBlobs {
    /// Each as `sha256:HEX`.
    pub digests: Vec<String>,
}

/// The progress of the upload of one blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BlobUpload {
    /// SHA-256 of the uncompressed blob.
    pub digest: String,
    /// The next part starts at this uncompressed byte. The upload is complete when this is the size of the blob.
    pub offset: u64,
}

impl BlobUpload {
    /// Most uncompressed bytes in one part.
    pub const PART_BYTES: usize = 2 << 20;

    /// An upload that continues at `offset`.
    pub const fn new(digest: String, offset: u64) -> Self {
        Self { digest, offset }
    }
}

/// Adds an image whose config file and layers are uploaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CommitImage {
    /// Without `ring.internal/`.
    pub name: String,
    /// Without a tag, deployments have to name the digest.
    #[serde(default)]
    pub tag: Option<String>,
    /// SHA-256 of the config file.
    #[schema(example = "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a")]
    pub digest: String,
    /// A namespace that has this image. The control nodes copy its blobs. It needs the right to read its deployments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

impl CommitImage {
    /// A request for uploaded blobs.
    pub fn new(name: &str, tag: Option<&str>, digest: &str) -> Self {
        Self { name: name.to_owned(), tag: tag.map(str::to_owned), digest: digest.to_owned(), from: None }
    }
}

/// The result of a commit. Without `image` and `missing`, the control nodes still copy blobs, and the client repeats the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ImageCommit {
    /// Present if a quorum has stored the image.
    pub image: Option<Image>,
    /// The client has to upload these blobs, and to repeat the request.
    pub missing: Vec<BlobUpload>,
}
