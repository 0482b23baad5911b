//! The download of one blob. After an error, it continues at the same offset on the next control node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use ring_proto::agent::v1::blob_service_client::BlobServiceClient;
use ring_proto::agent::v1::{BlobPart, ReadBlobRequest};
use ring_runtime::{BlobStream, RuntimeError, RuntimeErrorKind};
use ring_support::jitter;
use ring_types::StartFailure;
use ring_types::image::Blob;
use sha2::{Digest as _, Sha256};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use super::control_nodes::Source;

/// Longest time without data. A busy control node answers after 20 seconds.
const STALL_TIMEOUT: Duration = Duration::from_secs(45);
/// Each control node gets this many requests without progress.
const ROUNDS: u32 = 3;
/// The limit of the protocol for one part, in uncompressed bytes.
const MAX_PART: u64 = 2 << 20;
const REPAIR: &str = "check the control nodes with `ring status`, or send the image again with `ring apply` or `ring image push`";

struct Download {
    source: Source,
    blob: Blob,
    offset: u64,
    hasher: Sha256,
    permit: Option<OwnedSemaphorePermit>,
    connection: Option<(String, Channel)>,
    parts: Option<Streaming<BlobPart>>,
    /// The remaining addresses of this round.
    untried: Vec<String>,
}

/// The download begins at the first poll. The last part follows the check of the digest, so no reader gets a whole damaged blob.
pub(super) fn start(source: Source, blob: Blob) -> BlobStream {
    let connection = ring_support::lock(&source.idle).take();
    let untried = source.blobs.addresses();
    let download = Download { source, blob, offset: 0, hasher: Sha256::new(), permit: None, connection, parts: None, untried };
    let parts = stream::try_unfold(Some(Box::new(download)), |download| async move {
        let Some(mut download) = download else { return Ok(None) };
        let bytes = if download.blob.size == 0 { Bytes::new() } else { download.next().await? };
        if download.offset < download.blob.size {
            return Ok(Some((bytes, Some(download))));
        }
        download.finish().map(|()| Some((bytes, None)))
    });
    parts.fuse().boxed()
}

impl Download {
    async fn next(&mut self) -> Result<Bytes, RuntimeError> {
        if self.permit.is_none() {
            self.permit = Arc::clone(&self.source.blobs.downloads).acquire_owned().await.ok();
        }
        let (mut rounds, mut missing) = (0, None);
        loop {
            let status = match timeout(STALL_TIMEOUT, self.receive()).await {
                Ok(Ok(bytes)) => return Ok(bytes),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded(format!("no data for {} seconds", STALL_TIMEOUT.as_secs())),
            };
            let address = self.connection.take().map(|(address, _)| address);
            self.parts = None;
            tracing::debug!(blob = self.blob.digest, offset = self.offset, address, %status, "a download was interrupted");
            match status.code() {
                // A busy control node serves the blob later.
                Code::ResourceExhausted => rounds = 0,
                Code::NotFound | Code::DataLoss => missing = Some(status.message().to_owned()),
                _ => {}
            }
            if self.untried.is_empty() {
                rounds += 1;
                if rounds == ROUNDS {
                    let lost = |cause| self.error(&format!("is missing on the control nodes ({cause}); {REPAIR}"));
                    return Err(missing.map_or_else(|| self.unreachable(&status), lost));
                }
                sleep(jitter(self.source.blobs.timing.retry_delay.after(rounds + 2))).await;
                self.untried = self.source.blobs.addresses();
            }
        }
    }

    async fn receive(&mut self) -> Result<Bytes, Status> {
        let parts = if let Some(parts) = self.parts.take() {
            parts
        } else {
            let (namespace, digest) = (self.source.namespace.to_string(), self.blob.digest.clone());
            let request = ReadBlobRequest { namespace, digest, offset: self.offset };
            BlobServiceClient::new(self.connect().await?).read_blob(request).await?.into_inner()
        };
        let part = self.parts.insert(parts).message().await?.ok_or_else(|| Status::aborted("the data ended early"))?;
        let (limit, mut hasher) = (MAX_PART.min(self.blob.size - self.offset).min(part.size.into()), self.hasher.clone());
        // This takes milliseconds for each part, which would delay the heartbeats.
        let decoded = tokio::task::spawn_blocking(move || {
            let bytes = zstd::bulk::decompress(&part.frame, limit as usize).ok().filter(|bytes| !bytes.is_empty())?;
            hasher.update(&bytes);
            Some((bytes, hasher))
        });
        let (bytes, hasher) = decoded.await.ok().flatten().ok_or_else(|| Status::data_loss("a part is damaged"))?;
        (self.offset, self.hasher) = (self.offset + bytes.len() as u64, hasher);
        Ok(bytes.into())
    }

    async fn connect(&mut self) -> Result<Channel, Status> {
        if let Some((_, channel)) = &self.connection {
            return Ok(channel.clone());
        }
        let address = self.untried.pop().ok_or_else(|| Status::unavailable("no address is known"))?;
        let channel = self.source.blobs.connect(&address).await?;
        self.connection = Some((address, channel.clone()));
        Ok(channel)
    }

    fn finish(&mut self) -> Result<(), RuntimeError> {
        if format!("sha256:{}", hex::encode(std::mem::take(&mut self.hasher).finalize())) != self.blob.digest {
            return Err(self.error(&format!("is damaged, because its data has another digest; {REPAIR}")));
        }
        *ring_support::lock(&self.source.idle) = self.connection.take();
        Ok(())
    }

    fn unreachable(&self, status: &Status) -> RuntimeError {
        let error = self.error(&format!("cannot be read ({}); check the connection to the control nodes", status.message()));
        // An outage of all control nodes must not use up the attempts of a job.
        let has_session = self.source.blobs.session.borrow().control_node.is_some();
        if has_session { error } else { RuntimeError { kind: RuntimeErrorKind::Unavailable, ..error } }
    }

    fn error(&self, problem: &str) -> RuntimeError {
        let name = self.source.reference.split('@').next().unwrap_or_default();
        let message = format!("image '{name}': the blob {:.19} {problem}", self.blob.digest);
        RuntimeError::start(StartFailure::ImagePull, message)
    }
}
