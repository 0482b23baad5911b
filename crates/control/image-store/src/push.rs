//! The steps of a push: find missing blobs, upload their parts, and store them on a quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use ring_proto::cluster::v1::BlobKeys;
use ring_state::StoredImage;
use ring_types::Name;
use ring_types::image::{Blob, ImageContents};

use crate::blobs::Blobs;
use crate::config::Config;
use crate::copy::COPY_WAIT;
use crate::disk::Origin;
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::part::Part;
use crate::peers::{ANSWER_TIME, within};
use crate::read::Source;

/// Keeps the blobs of a commit on the control nodes. Without a release it expires, because the entry can still enter the log.
pub struct Hold {
    id: u64,
    keys: Vec<BlobKey>,
}

pub enum Prepared {
    /// A quorum has synced the blobs, so the image may enter the log.
    Stored {
        contents: ImageContents,
        platform: String,
        copies: usize,
        hold: Hold,
    },
    /// The uploads of these blobs have to continue at these offsets.
    Missing(BTreeMap<BlobKey, u64>),
    Copying,
}

impl Blobs {
    /// The blobs that a client has to upload, with the offsets of their next parts.
    pub async fn missing(&self, namespace: &Name, digests: &[String]) -> Result<BTreeMap<BlobKey, u64>> {
        let keys = digests.iter().map(|digest| BlobKey::new(namespace, digest)).collect::<Result<Vec<_>>>()?;
        let mut missing = self.incomplete(&keys).await?;
        // Other control nodes rarely have a blob without an image, and a dead one would delay each push.
        let state = self.store.local_state();
        let known = state.images_in(namespace).flat_map(|image| BlobKey::of_image(image));
        let known = Vec::from_iter(known.filter(|key| missing.contains_key(key)).collect::<BTreeSet<_>>());
        let elsewhere = self.sizes(&known).await;
        missing.retain(|key, _| !elsewhere.contains_key(key));
        Ok(missing)
    }

    /// Stores a part of a client, and returns the offset of the next one.
    pub async fn upload(&self, key: &BlobKey, part: Part) -> Result<u64> {
        let part = Arc::new(part);
        let mut written = self.write(key, &part, Origin::Client).await;
        if written.as_ref().is_ok_and(|progress| progress.offset < part.offset) {
            // A load balancer can have sent the earlier parts elsewhere. Without them, the client goes back.
            let _ = within(COPY_WAIT, self.pull(key, Source::PeersWith(part.offset))).await;
            written = self.write(key, &part, Origin::Client).await;
        }
        if matches!(written, Err(Error::NoSpace(_))) {
            // The push has failed, and its blobs must not block a smaller one.
            let namespace = key.namespace.clone();
            self.on_disk(move |disk| disk.abandon(&namespace)).await?;
        }
        let progress = written?;
        // These copies overlap with the other uploads. The commit repeats them after a failure.
        for member in self.peers.others().into_iter().filter(|_| progress.is_complete()) {
            let keys = [key.clone()];
            self.spawn(|blobs| async move { blobs.store_on(member, &keys, None).await });
        }
        Ok(progress.offset)
    }

    /// Copies the blobs of an image into another namespace, in place of their upload. Returns false if it needs another call.
    pub async fn copy_image(&self, image: &StoredImage, to: &Name) -> Result<bool> {
        let digests: Vec<_> = image.blobs().map(|blob| blob.digest.clone()).collect();
        let missing = self.missing(to, &digests).await?;
        let copy = async {
            for (key, offset) in missing {
                let mut parts = self.read(&BlobKey::new(&image.namespace, key.digest())?, offset, Source::Complete, None);
                while let Some((part, _)) = parts.next().await? {
                    self.upload(&key, part).await?;
                }
            }
            Ok(true)
        };
        tokio::time::timeout(COPY_WAIT, copy).await.unwrap_or(Ok(false))
    }

    /// Checks an image by the key of its config file, and stores its blobs on a quorum.
    pub async fn prepare(&self, image: &BlobKey) -> Result<Prepared> {
        let Config { platform, layers } = match self.read_config(image).await {
            Err(Error::Missing(_)) => return self.incomplete(from_ref(image)).await.map(Prepared::Missing),
            config => config?,
        };
        let keys = [from_ref(image), &layers].concat();
        let sizes = self.sizes(&keys).await;
        let absent: Vec<_> = keys.iter().filter(|key| !sizes.contains_key(key)).cloned().collect();
        if !absent.is_empty() {
            return self.incomplete(&absent).await.map(Prepared::Missing);
        }
        let hold = Hold { id: rand::random(), keys };
        let stored = self.store_on_quorum(&hold).await;
        if let Ok(Some(copies)) = stored {
            let blob = |key: &BlobKey| Blob { digest: key.digest().to_owned(), size: sizes[key] };
            let contents = ImageContents {
                digest: image.digest().to_owned(),
                config: blob(image),
                layers: layers.iter().map(blob).collect(),
            };
            return Ok(Prepared::Stored { contents, platform, copies, hold });
        }
        // The blobs still wait for their image.
        self.release(Hold { id: hold.id, keys: Vec::new() }).await;
        let Err(error) = stored else { return Ok(Prepared::Copying) };
        // A deletion can have taken a blob before the hold, or a copy can have found damage.
        let sizes = self.sizes(&hold.keys).await;
        let lost: BTreeMap<_, _> = hold.keys.into_iter().filter(|key| !sizes.contains_key(key)).map(|key| (key, 0)).collect();
        if lost.is_empty() { Err(error) } else { Ok(Prepared::Missing(lost)) }
    }

    async fn read_config(&self, key: &BlobKey) -> Result<Config> {
        let (mut parts, mut json) = (self.read(key, 0, Source::Complete, None), Vec::new());
        while let Some((part, _)) = parts.next().await? {
            Config::check_size(key, part.blob_size)?;
            json.extend(self.on_disk(move |_| part.decompress()).await??);
        }
        Config::parse(key, &json)
    }

    /// Returns the number of confirmed copies, or None if a quorum needs more time.
    async fn store_on_quorum(&self, hold: &Hold) -> Result<Option<usize>> {
        let voters: Vec<_> = self.store.status().peers.into_iter().filter(|peer| peer.voter).collect();
        let (quorum, mut stored, mut failures) = (voters.len() / 2 + 1, 0, Vec::new());
        let mut answers = FuturesUnordered::new();
        for voter in &voters {
            answers.push(async move { (&voter.name, self.store_on(voter.id, &hold.keys, Some(hold.id)).await) });
        }
        while let Some((name, answer)) = answers.next().await {
            match answer {
                Ok(complete) => stored += usize::from(complete),
                Err(error) => failures.push((name, error)),
            }
            if stored == quorum {
                return Ok(Some(stored));
            }
        }
        if voters.len() - failures.len() >= quorum {
            return Ok(None);
        }
        let causes: Vec<_> = failures.iter().map(|(name, error)| format!("control node '{name}': {error}")).collect();
        let text = format!("{quorum} control nodes must store the image, but only {stored} did: {}", causes.join("; "));
        // With fewer full ones, the return of an absent control node is enough.
        let is_full = voters.len() - failures.iter().filter(|(_, error)| matches!(error, Error::NoSpace(_))).count() < quorum;
        Err(if is_full { Error::NoSpace(text) } else { Error::TooFewCopies(format!("{text}; see `ring cluster status`")) })
    }

    /// Ends a hold after the log has accepted or rejected its image. A hold expires where this fails.
    pub async fn release(&self, Hold { id, keys }: Hold) {
        for member in self.peers.others() {
            let request = BlobKeys { keys: keys.iter().map(BlobKey::to_wire).collect(), hold: Some(id) };
            self.spawn(|blobs| within(ANSWER_TIME, async move { Ok(blobs.client(member).await?.release(request).await?) }));
        }
        let _ = self.on_disk(move |disk| disk.release(id, &keys)).await;
    }
}
