//! Requests that push, list and delete stored images.

use std::time::Duration;

use reqwest::Method;
use ring_types::Name;

use super::send::Request;
use super::transfers::with_options;
use super::{Client, ClientError, ClientTimeouts};
use crate::model::{BlobUpload, CommitImage, FindMissingBlobs, Image, ImageCommit, NodePlatform, RevisionReply};

/// A part needs this time at 140 kbit/s.
const PART_ATTEMPT: Duration = Duration::from_mins(2);

impl Client {
    /// Lists the stored images by namespace and name, newest first.
    pub async fn images(&self, namespace: Option<&str>) -> Result<Vec<Image>, ClientError> {
        self.call(Request::new(Method::GET, &with_options("/images", &[("namespace", namespace)]))).await
    }

    /// Lists the platforms of the nodes, the most frequent first.
    pub async fn node_platforms(&self) -> Result<Vec<NodePlatform>, ClientError> {
        self.call(Request::new(Method::GET, "/images/platforms")).await
    }

    /// Returns the blobs that the namespace lacks, each once.
    pub async fn missing_blobs(&self, namespace: &Name, digests: &[String]) -> Result<Vec<BlobUpload>, ClientError> {
        let (path, body) = (format!("/namespaces/{namespace}/blobs"), FindMissingBlobs { digests: digests.to_vec() });
        self.for_slow_route().call(Request::new(Method::POST, &path).json(&body)?).await
    }

    /// Uploads one zstd frame with at most [`BlobUpload::PART_BYTES`] bytes of a blob. `size` and `offset` count uncompressed bytes.
    ///
    /// Returns the offset of the next part. It can differ from the end of this part, because another client can upload the same
    /// blob, and a control node can fail.
    pub async fn upload_blob_part(
        &self,
        namespace: &Name,
        digest: &str,
        size: u64,
        offset: u64,
        frame: Vec<u8>,
    ) -> Result<u64, ClientError> {
        let path = format!("/namespaces/{namespace}/blobs/{digest}?size={size}&offset={offset}");
        let timeouts = ClientTimeouts { attempt: self.timeouts.attempt.max(PART_ATTEMPT), ..self.timeouts };
        let request = Request::new(Method::PUT, &path).bytes("application/octet-stream", frame);
        Ok(self.clone().with_patience(timeouts).call::<BlobUpload>(request).await?.offset)
    }

    /// Adds an image, and waits until a quorum has its blobs. The reply has the image or the missing blobs.
    pub async fn commit_image(&self, namespace: &Name, body: &CommitImage) -> Result<ImageCommit, ClientError> {
        let (client, path) = (self.for_slow_route(), format!("/namespaces/{namespace}/images"));
        loop {
            // The control node delays an empty reply, so this loop needs no pause.
            let reply: ImageCommit = client.call(Request::new(Method::POST, &path).json(body)?).await?;
            if reply.image.is_some() || !reply.missing.is_empty() {
                return Ok(reply);
            }
        }
    }

    /// Deletes `NAME:TAG`, `NAME@DIGEST`, or all images of `NAME`. An image with further tags only loses the tag.
    pub async fn delete_image(&self, namespace: &Name, image: &str) -> Result<RevisionReply, ClientError> {
        let path = with_options(&format!("/namespaces/{namespace}/images"), &[("image", Some(image))]);
        self.call(Request::new(Method::DELETE, &path)).await
    }
}
