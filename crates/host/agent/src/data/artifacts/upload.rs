//! Sends the artifacts of an ended attempt to a control node.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use futures::StreamExt as _;
use ring_folder_copy::artifacts::{Limits, check, pack};
use ring_proto::agent::v1::ArtifactPart;
use ring_proto::agent::v1::blob_service_client::BlobServiceClient;
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_support::threads;
use ring_types::{Artifacts, InstanceId};
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use crate::data::blobs::Blobs;

/// The limit of the image store for one part.
const PART_BYTES: usize = 2 << 20;

pub(crate) enum Stored {
    OnQuorum,
    /// A further try would fail for the same cause.
    Never(String),
}

/// An error means that the control nodes cannot take the files now.
pub(crate) async fn store(blobs: &Blobs, instance: InstanceId, dir: PathBuf) -> Result<Stored, RuntimeError> {
    let (addresses, mut full, mut cause) = (blobs.addresses(), 0, "the node knows no control node".to_owned());
    for address in addresses.iter().rev() {
        match store_through(blobs, address, instance, dir.clone()).await {
            Ok(stored) => return Ok(stored),
            Err(status) => {
                // One full disk must not fail the job, because the other control nodes can be a quorum.
                full += usize::from(status.code() == Code::OutOfRange);
                status.message().clone_into(&mut cause);
            }
        }
        if 2 * full > addresses.len() {
            return Ok(Stored::Never(cause));
        }
    }
    Err(RuntimeError::new(RuntimeErrorKind::Unavailable, format!("cannot store the artifacts: {cause}")))
}

async fn store_through(blobs: &Blobs, address: &str, instance: InstanceId, dir: PathBuf) -> Result<Stored, Status> {
    let channel = blobs.connect(address).await?;
    let (parts, received) = mpsc::channel(1);
    let packing = threads::start("artifacts", move || send(&dir, instance, parts));
    let packing = packing.map_err(|error| Status::unavailable(error.to_string()))?;
    // A control node waits only briefly for each part, but the first one follows a read of all files.
    let mut parts = ReceiverStream::new(received);
    let first = parts.next().await;
    let answer = BlobServiceClient::new(channel).store_artifacts(futures::stream::iter(first).chain(parts)).await;
    let Err(status) = answer else { return Ok(Stored::OnQuorum) };
    match (packing.await.map_err(|_| Status::unavailable("internal error of the agent"))?, status.code()) {
        (Err(cause), _) => Ok(Stored::Never(cause)),
        (_, Code::InvalidArgument | Code::PermissionDenied) => Ok(Stored::Never(status.message().to_owned())),
        _ => Err(status),
    }
}

/// Reads the files twice, because each part names the digest of the whole archive. A closed stream is no error of the files.
fn send(dir: &Path, instance: InstanceId, to: mpsc::Sender<ArtifactPart>) -> Result<(), String> {
    check(dir, Limits { bytes: Artifacts::MAX_BYTES, files: Artifacts::MAX_FILES }).map_err(|error| error.to_string())?;
    let mut summary = Summary::default();
    pack(dir, &mut summary).map_err(|error| error.to_string())?;
    let digest = format!("sha256:{}", hex::encode(summary.hasher.finalize()));
    let next = ArtifactPart { instance_id: instance.to_string(), digest, blob_size: summary.size, offset: 0, frame: Vec::new() };
    let mut sender = PartSender { next, buffer: Vec::with_capacity(PART_BYTES), to };
    let sent = pack(dir, &mut sender).map_err(|error| error.to_string());
    let sent = sent.and_then(|()| sender.send_buffer().map_err(|error| error.to_string()));
    if sender.to.is_closed() { Ok(()) } else { sent }
}

#[derive(Default)]
struct Summary {
    hasher: Sha256,
    size: u64,
}

impl Write for Summary {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hasher.update(bytes);
        self.size += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct PartSender {
    /// The next part, without its frame.
    next: ArtifactPart,
    buffer: Vec<u8>,
    to: mpsc::Sender<ArtifactPart>,
}

impl PartSender {
    fn send_buffer(&mut self) -> io::Result<()> {
        let part = ArtifactPart { frame: zstd::bulk::compress(&self.buffer, 1)?, ..self.next.clone() };
        self.next.offset += self.buffer.len() as u64;
        self.buffer.clear();
        self.to.blocking_send(part).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for PartSender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() == PART_BYTES {
            self.send_buffer()?;
        }
        let length = bytes.len().min(PART_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
