//! Sends the missing blobs of an image to the cluster, and commits the image.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::try_join_all;
use ring_api::client::{Client, ClientError};
use ring_api::model::{BlobUpload, CommitImage, Image, ImageCommit};
use ring_types::Name;
use ring_types::image::StoredRef;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::push::error::{Error, Result, blocking};
use crate::push::parts::{Outgoing, Source};
use crate::push::progress::{Progress, Reporter};

const PARALLEL_BLOBS: usize = 4;
/// A control node that fails takes its blobs with it. This limits the repetitions of one blob, and those of the commit.
const MAX_ROUNDS: usize = 5;
/// A started push waits longer than other requests, because its repetition costs another export.
const OUTAGE_TIME: Duration = Duration::from_mins(1);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The destination of a push.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    pub client: &'a Client,
    pub namespace: &'a Name,
    pub name: &'a str,
    pub tag: Option<&'a str>,
    pub reporter: &'a Reporter,
}

/// An image that a quorum of the control nodes has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pushed {
    pub digest: String,
    /// `ring.internal/NAME[:TAG]@DIGEST`.
    pub reference: String,
    pub platform: String,
    /// Uncompressed bytes.
    pub size: u64,
    pub layers: usize,
    pub sent_layers: usize,
    /// Compressed bytes.
    pub sent_bytes: u64,
}

impl Target<'_> {
    pub(crate) async fn push(self, source: Arc<dyn Source>) -> Result<Pushed> {
        let config = source.config();
        let mut missing = self.missing(&config.digest, &config.layers).await?;
        let (mut sent_layers, mut sent_bytes) = (BTreeSet::new(), 0);
        for _ in 0..MAX_ROUNDS {
            let source = source.clone();
            let blobs: Vec<_> =
                blocking(move || missing.into_iter().map(|one| Outgoing::new(source.clone(), one)).collect()).await?;
            sent_bytes += self.send_all(&blobs).await?;
            sent_layers.extend(blobs.iter().filter_map(|one| one.layer));
            let reply = self.commit(&config.digest).await?;
            if let Some(image) = reply.image {
                return Ok(Pushed { sent_layers: sent_layers.len(), sent_bytes, ..self.pushed(image, config.layers.len()) });
            }
            missing = reply.missing;
        }
        Err(Error::Interrupted("the control nodes repeatedly lost uploaded layers".to_owned()))
    }

    pub(crate) async fn missing(self, config: &str, layers: &[String]) -> Result<Vec<BlobUpload>> {
        Ok(self.client.missing_blobs(self.namespace, &[layers, &[config.to_owned()]].concat()).await?)
    }

    pub(crate) async fn commit(self, digest: &str) -> Result<ImageCommit> {
        let request = CommitImage::new(self.name, self.tag, digest);
        retry(|| self.client.commit_image(self.namespace, &request)).await
    }

    pub(crate) fn pushed(self, Image { digest, platform, size_bytes: size, .. }: Image, layers: usize) -> Pushed {
        let reference = StoredRef { name: self.name.to_owned(), tag: self.tag.map(str::to_owned), digest: Some(digest.clone()) };
        Pushed { digest, reference: reference.to_string(), platform, size, layers, sent_layers: 0, sent_bytes: 0 }
    }

    /// Returns the number of compressed bytes.
    async fn send_all(self, blobs: &[Outgoing]) -> Result<u64> {
        let total = blobs.iter().map(|one| one.blob.size).sum();
        let offsets: Vec<_> = blobs.iter().map(|one| AtomicU64::new(one.offset)).collect();
        let (permits, offsets) = (&Semaphore::new(PARALLEL_BLOBS), &offsets);
        let send = |index: usize| async move {
            let _permit = permits.acquire().await;
            let report = |offset| {
                offsets[index].store(offset, Ordering::Relaxed);
                (self.reporter)(Progress::Sending { done: offsets.iter().map(|one| one.load(Ordering::Relaxed)).sum(), total });
            };
            self.send(&blobs[index], report).await
        };
        Ok(try_join_all((0..blobs.len()).map(send)).await?.into_iter().sum())
    }

    /// Follows the offset of the control node. It is higher beside a parallel push, and lower after a failover.
    async fn send(self, outgoing: &Outgoing, report: impl Fn(u64)) -> Result<u64> {
        let (blob, mut offset, mut sent) = (&outgoing.blob, outgoing.offset, 0);
        report(offset);
        for _ in 0..MAX_ROUNDS {
            let mut parts = outgoing.parts(offset);
            while let Some(part) = parts.recv().await.transpose()?.filter(|part| part.offset <= offset) {
                if part.offset < offset {
                    continue;
                }
                let put =
                    || self.client.upload_blob_part(self.namespace, &blob.digest, blob.size, part.offset, part.frame.clone());
                offset = retry(put).await?.min(blob.size);
                sent += part.frame.len() as u64;
                report(offset);
                if offset == blob.size {
                    return Ok(sent);
                }
            }
        }
        Err(Error::Interrupted(format!("the control nodes repeatedly lost parts of {}", blob.digest)))
    }
}

/// Each request of the client already tries all control nodes.
async fn retry<T, F: Future<Output = Result<T, ClientError>>>(request: impl Fn() -> F) -> Result<T> {
    let mut first_failure = None;
    loop {
        match request().await {
            Err(error) if error.retryable() && first_failure.get_or_insert_with(Instant::now).elapsed() < OUTAGE_TIME => {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            result => return Ok(result?),
        }
    }
}
