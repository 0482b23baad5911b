//! Copies blobs between control nodes. The receiver pulls and verifies them.

use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{join_all, try_join_all};
use ring_proto::cluster::v1::BlobKeys;
use ring_types::MemberId;

use crate::blobs::{Blobs, RunningCopy};
use crate::disk::{Origin, lock};
use crate::error::{Error, Result};
use crate::key::BlobKey;
use crate::peers::{ANSWER_TIME, KEYS_PER_REQUEST, within};
use crate::read::Source;

/// Longest wait of a request for copies, which continue afterwards. A REST request has 30 seconds in total.
pub(crate) const COPY_WAIT: Duration = Duration::from_secs(8);

impl Blobs {
    /// Starts the copy of a blob to this control node, or joins the running one.
    pub(crate) fn copy(&self, key: BlobKey) -> RunningCopy {
        let mut running = lock(&self.copies);
        let copy = running.entry(key.clone()).or_insert_with(|| {
            let task = self.spawn(|blobs| async move {
                let _slot = blobs.copy_slots.acquire().await;
                let mut result = blobs.pull(&key, Source::Complete).await;
                // The first attempt can have continued a wrong upload, which is deleted now.
                if matches!(result, Err(Error::Invalid(_) | Error::Unavailable(_))) {
                    result = blobs.pull(&key, Source::Complete).await;
                }
                lock(&blobs.copies).remove(&key);
                result
            });
            task.map(|ended| ended.ok().flatten().ok_or_else(|| Error::unavailable("the copy was interrupted"))?).boxed().shared()
        });
        copy.clone()
    }

    /// Appends the parts of other control nodes. It succeeds only if the blob is complete then.
    pub(crate) async fn pull(&self, key: &BlobKey, source: Source) -> Result<()> {
        let Some(offset) = self.incomplete(from_ref(key)).await?.remove(key) else { return Ok(()) };
        let mut parts = self.read(key, offset, source, None);
        while let Some((part, _)) = parts.next().await? {
            if self.write(key, &Arc::new(part), Origin::ControlNode).await?.is_complete() {
                return Ok(());
            }
        }
        Err(Error::unavailable(format!("the copy of blob {} is incomplete", key.digest())))
    }

    /// Lets a control node copy the blobs that it lacks. Returns false if it needs more time.
    pub(crate) async fn store_on(&self, member: MemberId, keys: &[BlobKey], hold: Option<u64>) -> Result<bool> {
        if member != self.member {
            let request = BlobKeys { keys: keys.iter().map(BlobKey::to_wire).collect(), hold };
            let storing = async { Ok(self.client(member).await?.store(request).await?.into_inner().complete) };
            return within(COPY_WAIT + ANSWER_TIME, storing).await;
        }
        if let Some(id) = hold {
            let keys = keys.to_vec();
            self.on_disk(move |disk| disk.hold(id, keys)).await?;
        }
        let copies: Vec<_> = self.incomplete(keys).await?.into_keys().map(|key| self.copy(key)).collect();
        let Ok(copied) = tokio::time::timeout(COPY_WAIT, try_join_all(copies)).await else { return Ok(false) };
        // A joined copy can have ended before the hold began.
        Ok(copied?.is_empty() || self.incomplete(keys).await?.is_empty())
    }

    /// Copies the blobs that only this control node has to the others, before its removal. An unreachable control node passes,
    /// because a cluster must be able to remove a dead one.
    pub async fn evacuate(&self, leaving: MemberId) -> Result<()> {
        let state = self.store.local_state();
        let copies = self.copies(&state.images().collect::<Vec<_>>()).await.0.into_iter();
        let last: Vec<_> = copies.filter(|(_, holders)| holders.iter().eq([&leaving])).map(|(key, _)| key).collect();
        let others: Vec<_> = self.members().into_iter().filter(|member| *member != leaving).collect();
        // The store refuses to remove the only control node, and has the better message.
        if others.is_empty() {
            return Ok(());
        }
        for keys in last.chunks(KEYS_PER_REQUEST) {
            let results = join_all(others.iter().map(|member| self.store_on(*member, keys, None))).await;
            if !results.iter().any(|result| matches!(result, Ok(true))) {
                let cause = match results.into_iter().min_by_key(Result::is_err) {
                    Some(Err(error)) => format!("the others cannot copy them: {error}"),
                    _ => "the others still copy them; try again when `ring image list` shows two copies".to_owned(),
                };
                return Err(Error::TooFewCopies(format!(
                    "control node {leaving} has the last copy of stored images, and {cause}"
                )));
            }
        }
        Ok(())
    }
}
