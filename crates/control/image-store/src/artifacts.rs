//! Receives the artifacts of a job from its node, and sends them to users.

use std::time::Duration;

use futures::stream::{self, Stream};
use ring_proto::agent::v1::ArtifactPart;
use ring_state::{Command, ImageCommand, Reply, StoredImage};
use ring_types::{InstanceId, Name, RequestId};
use sha2::{Digest as _, Sha256};
use tonic::Streaming;

use crate::blobs::Blobs;
use crate::error::{Error, Result};
use crate::key::{ALGORITHM, BlobKey};
use crate::part::Part;
use crate::peers::within;
use crate::push::Prepared;
use crate::read::Source;

/// Longest wait for one part.
const PART_TIME: Duration = Duration::from_mins(1);

pub(crate) async fn next_part(parts: &mut Streaming<ArtifactPart>) -> Result<Option<ArtifactPart>> {
    within(PART_TIME, async { Ok(parts.message().await?) }).await
}

impl Blobs {
    /// Returns when a quorum has the files, and the log has their entry.
    pub(crate) async fn store_artifacts(
        &self,
        (namespace, instance): (&Name, InstanceId),
        first: ArtifactPart,
        mut parts: Streaming<ArtifactPart>,
    ) -> Result<()> {
        let archive = BlobKey::new(namespace, &first.digest)?;
        let mut next = Some(first);
        while let Some(ArtifactPart { blob_size, offset, frame, .. }) = next {
            self.upload(&archive, Part { blob_size, offset, frame }).await?;
            next = next_part(&mut parts).await?;
        }
        let config = self.store_config(&archive).await?;
        let (contents, hold) = loop {
            match self.prepare(&config).await? {
                Prepared::Copying => {}
                Prepared::Missing(_) => return Err(Error::unavailable("the upload is incomplete")),
                Prepared::Stored { contents, hold, .. } => break (contents, hold),
            }
        };
        let command = Command::Image(ImageCommand::StoreArtifacts { instance, contents });
        let done = self.store.propose(RequestId::NONE, command).await.map_err(Error::unavailable)?;
        self.release(hold).await;
        // The next try is refused if the instance is gone, and succeeds after a halt.
        if let Reply::Refused(refusal) = done.reply { Err(Error::unavailable(refusal)) } else { Ok(()) }
    }

    /// Stores the config file of an image with this layer.
    async fn store_config(&self, layer: &BlobKey) -> Result<BlobKey> {
        let json = serde_json::json!({ "rootfs": { "diff_ids": [layer.digest()] } }).to_string();
        let key = BlobKey::new(&layer.namespace, &format!("{ALGORITHM}{}", hex::encode(Sha256::digest(&json))))?;
        let frame = zstd::bulk::compress(json.as_bytes(), 1).map_err(Error::unavailable)?;
        self.upload(&key, Part { blob_size: json.len() as u64, offset: 0, frame }).await?;
        Ok(key)
    }

    /// The bytes of the tar archive. It fails at once if no control node has it.
    pub async fn read_artifacts(&self, artifacts: &StoredImage) -> Result<impl Stream<Item = Result<Vec<u8>>> + use<>> {
        let digest = artifacts.contents.layers.first().map_or("", |layer| &layer.digest);
        let mut parts = self.read(&BlobKey::new(&artifacts.namespace, digest)?, 0, Source::Complete, None);
        let first = parts.next().await?;
        Ok(stream::try_unfold((self.clone(), parts, first), |(blobs, mut parts, next)| async move {
            let Some((part, _)) = next else { return Ok(None) };
            let bytes = blobs.on_disk(move |_| part.decompress()).await??;
            let next = parts.next().await?;
            Ok(Some((bytes, (blobs, parts, next))))
        }))
    }
}
