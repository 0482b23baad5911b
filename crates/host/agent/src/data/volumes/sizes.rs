//! The sizes of volumes. A measurement visits each file, so it runs in the background, and its result is cached.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use ring_proto::agent::v1::{VolumeData, VolumeSizes};
use ring_runtime::StoredVolume;
use ring_support::threads;
use tokio::sync::watch;
use tokio::time::timeout;

use super::size_cache::Entry;
use super::{Result, folder, key, stored};
use crate::context::Context;

const MAX_ENTRIES: usize = 4096;
/// A size is valid for this multiple of the duration of its measurement.
const VALIDITY: u32 = 100;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn answer(context: &Arc<Context>, volumes: &[VolumeData]) -> VolumeSizes {
    let sizes = volumes.iter().zip(0..).map(|(volume, position)| async move {
        let mut entry = request(context, stored(volume).ok()?)?;
        // After the timeout, the earlier size applies.
        let _ = timeout(ANSWER_TIMEOUT, entry.wait_for(|entry| entry.valid_until.is_some())).await;
        let bytes = entry.borrow().bytes?;
        Some((position, bytes))
    });
    // A restore relies on this answer, so it is not cached.
    let found = volumes.iter().zip(0..).map(|(volume, position)| async move {
        let folder = timeout(SEARCH_TIMEOUT, folder::search(context, &stored(volume).ok()?)).await.ok()?.ok()?;
        Some((position, folder.is_some()))
    });
    let (sizes, found) = tokio::join!(join_all(sizes), join_all(found));
    VolumeSizes { bytes: sizes.into_iter().flatten().collect(), has_data: found.into_iter().flatten().collect() }
}

/// Starts a measurement if one is due. None when the cache is full of waiting measurements.
fn request(context: &Arc<Context>, volume: StoredVolume) -> Option<watch::Receiver<Entry>> {
    let (mut entries, key, now) = (context.volumes.sizes.entries(), key(&volume), Instant::now());
    if entries.len() >= MAX_ENTRIES && !entries.contains_key(&key) {
        let oldest = entries.iter().filter_map(|(key, entry)| Some((entry.borrow().valid_until?, key))).min()?.1.clone();
        entries.remove(&oldest);
    }
    let entry = entries.entry(key).or_insert_with(|| watch::Sender::new(Entry { bytes: None, valid_until: Some(now) }));
    if entry.send_if_modified(|entry| entry.valid_until.take_if(|until| *until <= now).is_some()) {
        let (context, entry) = (Arc::clone(context), entry.clone());
        tokio::spawn(async move {
            let measured = measure(&context, &volume).await.unwrap_or_else(|error| {
                tracing::debug!(%volume, %error, "cannot measure a volume");
                Entry { bytes: None, valid_until: Some(now) }
            });
            entry.send_replace(measured);
        });
    }
    Some(entry.subscribe())
}

async fn measure(context: &Context, volume: &StoredVolume) -> Result<Entry> {
    let _turn = context.volumes.sizes.turn.lock().await;
    let (_, folder) = folder::find(context, volume).await?;
    let start = Instant::now();
    let result = threads::start("volume-size", move || ring_folder_copy::measure(&folder.path))?;
    let size = result.await?.inspect_err(|error| tracing::debug!(%volume, %error, "cannot read the files of a volume"));
    Ok(Entry { bytes: size.ok().map(|size| size.disk), valid_until: Some(Instant::now() + start.elapsed() * VALIDITY) })
}
