//! Streams a blob from this control node, or from the first other one that has it.

use std::slice::from_ref;
use std::time::Duration;

use futures::StreamExt as _;
use ring_proto::agent::v1::ReadBlobRequest;
use ring_proto::cluster::v1::blob_peer_service_client::BlobPeerServiceClient;
use ring_types::MemberId;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::blobs::Blobs;
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::part::Part;
use crate::peers::within;

/// Longest wait for one part, so that a stalled host frees its slot.
const PART_TIME: Duration = Duration::from_mins(1);

/// The copies that a stream may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// Verified copies on all control nodes.
    Complete,
    /// The file of this control node, also during its upload.
    Local,
    /// Files of other control nodes that reach this offset, also during their upload.
    PeersWith(u64),
}

/// Consecutive parts with their uncompressed sizes.
pub(crate) struct Parts {
    parts: mpsc::Receiver<(Part, u32)>,
    task: Option<tokio::task::JoinHandle<Option<Result<()>>>>,
}

impl Parts {
    /// Returns None only after the last part.
    pub(crate) async fn next(&mut self) -> Result<Option<(Part, u32)>> {
        let part = self.parts.recv().await;
        if let Some(task) = self.task.take_if(|_| part.is_none()) {
            task.await.ok().flatten().ok_or_else(|| Error::unavailable("this control node is stopping"))??;
        }
        Ok(part)
    }
}

impl Drop for Parts {
    fn drop(&mut self) {
        self.task.iter().for_each(tokio::task::JoinHandle::abort);
    }
}

struct Reading {
    blobs: Blobs,
    key: BlobKey,
    offset: u64,
    out: mpsc::Sender<(Part, u32)>,
    is_stalled: bool,
    _slot: Option<OwnedSemaphorePermit>,
}

impl Blobs {
    pub(crate) fn read(&self, key: &BlobKey, offset: u64, source: Source, slot: Option<OwnedSemaphorePermit>) -> Parts {
        let (out, parts) = mpsc::channel(1);
        let task =
            self.spawn(|blobs| Reading { blobs, key: key.clone(), offset, out, is_stalled: false, _slot: slot }.run(source));
        Parts { parts, task: Some(task) }
    }
}

impl Reading {
    async fn run(mut self, source: Source) -> Result<()> {
        let mut result = Err(self.key.missing());
        if source == Source::Local || (source == Source::Complete && self.blobs.incomplete(from_ref(&self.key)).await?.is_empty())
        {
            result = self.send_local().await;
        }
        if result.is_ok() || source == Source::Local {
            return result;
        }
        let mut answers = self.blobs.ask(self.blobs.peers.others(), from_ref(&self.key));
        while result.is_err()
            && !self.is_stalled
            && let Some((member, found)) = answers.next().await
        {
            let Some(&blob) = found.first() else { continue };
            if blob.is_complete() || matches!(source, Source::PeersWith(offset) if blob.offset >= offset) {
                result = self.send_remote(member, blob.offset).await;
            }
        }
        result
    }

    async fn send_local(&mut self) -> Result<()> {
        let (key, offset) = (self.key.clone(), self.offset);
        let mut parts = self.blobs.on_disk(move |disk| disk.read(&key, offset)).await??;
        while let (Some(part), rest) = self.blobs.on_disk(move |_| (parts.next(), parts)).await? {
            self.send(part?).await?;
            parts = rest;
        }
        Ok(())
    }

    async fn send_remote(&mut self, member: MemberId, end: u64) -> Result<()> {
        // A slow reader fills the window of its connection, so the stream shares it with nothing.
        let mut client = BlobPeerServiceClient::new(self.blobs.peers.dial(member).await.map_err(Error::unavailable)?);
        let (namespace, digest) = (self.key.namespace.to_string(), self.key.digest().to_owned());
        let request = ReadBlobRequest { namespace, digest, offset: self.offset };
        let mut stream = within(PART_TIME, async { Ok(client.read(request).await?.into_inner()) }).await?;
        while self.offset < end {
            let sent = within(PART_TIME, async { Ok(stream.message().await?) }).await?.ok_or_else(|| self.key.missing())?;
            self.send((Part { blob_size: sent.blob_size, offset: self.offset, frame: sent.frame }, sent.size)).await?;
        }
        Ok(())
    }

    async fn send(&mut self, part: (Part, u32)) -> Result<()> {
        self.offset += u64::from(part.1);
        self.is_stalled = self.out.send_timeout(part, PART_TIME).await.is_err();
        if self.is_stalled { Err(Error::unavailable("the reader of the blob has paused for too long")) } else { Ok(()) }
    }
}
