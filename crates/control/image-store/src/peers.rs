//! Finds out which control nodes have a blob.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt as _};
use ring_proto::cluster::v1::BlobKeys;
use ring_proto::cluster::v1::blob_peer_service_client::BlobPeerServiceClient;
use ring_state::StoredImage;
use ring_types::MemberId;
use tonic::transport::Channel;

use crate::blobs::Blobs;
use crate::disk::Progress;
use crate::error::{Error, Result};
use crate::key::BlobKey;

/// A control node that needs longer for a small request counts as unreachable.
pub(crate) const ANSWER_TIME: Duration = Duration::from_secs(3);
pub(crate) const KEYS_PER_REQUEST: usize = 500;

pub(crate) async fn within<T>(time: Duration, request: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::time::timeout(time, request).await.map_err(|_| Error::unavailable("no answer in time"))?
}

/// The reachable control nodes with a complete copy, for each blob that has one.
#[derive(Default)]
pub struct Copies(pub(crate) BTreeMap<BlobKey, BTreeSet<MemberId>>);

impl Copies {
    /// The number of control nodes with all blobs of the image. None if a blob has no copy.
    pub fn count(&self, image: &StoredImage) -> Option<usize> {
        let holders: Vec<_> = BlobKey::of_image(image).map(|key| self.0.get(&key)).collect::<Option<_>>()?;
        Some(holders.first()?.iter().filter(|member| holders.iter().all(|others| others.contains(member))).count())
    }
}

impl Blobs {
    /// A client for small requests. Streams have their own connections.
    pub(crate) async fn client(&self, member: MemberId) -> Result<BlobPeerServiceClient<Channel>> {
        self.peers.channel(member).await.map(BlobPeerServiceClient::new).map_err(Error::unavailable)
    }

    pub(crate) fn members(&self) -> Vec<MemberId> {
        [vec![self.member], self.peers.others()].concat()
    }

    async fn progress_on(&self, member: MemberId, keys: &[BlobKey]) -> Result<Vec<Progress>> {
        if member == self.member {
            return self.progress(keys).await;
        }
        let mut found = Vec::with_capacity(keys.len());
        for keys in keys.chunks(KEYS_PER_REQUEST) {
            let request = BlobKeys { keys: keys.iter().map(BlobKey::to_wire).collect(), hold: None };
            let reply = within(ANSWER_TIME, async { Ok(self.client(member).await?.find(request).await?) }).await?;
            found.extend(reply.into_inner().blobs.iter().map(|blob| Progress { offset: blob.offset, size: blob.size }));
        }
        Ok(found)
    }

    /// The answers in the order of their arrival, so that a dead control node delays nothing. A failure is an empty answer.
    pub(crate) fn ask(&self, members: Vec<MemberId>, keys: &[BlobKey]) -> impl Stream<Item = (MemberId, Vec<Progress>)> + use<> {
        let keys: Arc<[BlobKey]> = keys.into();
        let ask = |member| {
            let keys = keys.clone();
            // The caller can use one answer for a long time, and the other requests must not expire meanwhile.
            let task = self.spawn(|blobs| async move { blobs.progress_on(member, &keys).await });
            async move { (member, task.await.ok().flatten().and_then(Result::ok).unwrap_or_default()) }
        };
        members.into_iter().map(ask).collect::<FuturesUnordered<_>>()
    }

    /// The sizes of the blobs that are complete on any control node.
    pub(crate) async fn sizes(&self, keys: &[BlobKey]) -> BTreeMap<BlobKey, u64> {
        let (mut sizes, mut answers) = (BTreeMap::new(), self.ask(self.members(), keys));
        while !keys.iter().all(|key| sizes.contains_key(key))
            && let Some((_, found)) = answers.next().await
        {
            sizes.extend(
                keys.iter().zip(found).filter(|(_, blob)| blob.is_complete()).map(|(key, blob)| (key.clone(), blob.size)),
            );
        }
        sizes
    }

    /// Asks all control nodes for the blobs of these images.
    pub async fn copies(&self, images: &[&Arc<StoredImage>]) -> Copies {
        let keys = Vec::from_iter(images.iter().flat_map(|image| BlobKey::of_image(image)).collect::<BTreeSet<_>>());
        let (mut copies, mut answers) = (Copies::default(), self.ask(self.members(), &keys));
        while let Some((member, found)) = answers.next().await {
            for (key, _) in keys.iter().zip(found).filter(|(_, blob)| blob.is_complete()) {
                copies.0.entry(key.clone()).or_default().insert(member);
            }
        }
        copies
    }
}
