//! Deletes unused root file systems.

use std::sync::Arc;
use std::time::Duration;

use crate::host::files::blocking;
use crate::image::Images;
use crate::instance::Instances;

/// Interval between cleanups of root file systems.
const CLEANUP_INTERVAL: Duration = Duration::from_hours(1);

/// Time after which an unused root file system is deleted.
const UNUSED_LIMIT: Duration = Duration::from_hours(7 * 24);

/// Deletes root file systems that were unused for a week. Never returns.
pub(super) async fn clean_images(instances: Arc<Instances>, images: Arc<Images>) {
    loop {
        let all = Arc::clone(&instances);
        let in_use = blocking(move || all.disks_in_use()).await;
        let cleaned = match in_use {
            Ok(in_use) => images.clean(&in_use, UNUSED_LIMIT).await.map_err(|error| error.to_string()),
            // Nothing is deleted if the used file systems are unknown.
            Err(error) => Err(error.message),
        };
        match cleaned {
            Ok(0) => {}
            Ok(count) => tracing::info!(count, "deleted unused root file systems"),
            Err(error) => tracing::warn!(%error, "cannot delete unused root file systems"),
        }
        tokio::time::sleep(CLEANUP_INTERVAL).await;
    }
}
