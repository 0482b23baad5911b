//! Deletes the storage that no slot keeps and no instance uses.

use std::sync::Arc;

use futures::future::join_all;
use ring_runtime::{Observed, Runtime, RuntimeError, RuntimeErrorKind};
use ring_support::jitter;
use tokio::time::timeout;

use super::{KnownVolume, Storage};
use crate::context::Context;
use crate::instance::instances::Instances;

/// Saves the known storage and deletes the unneeded one after each change. Never returns.
pub(crate) async fn clean_up(context: Arc<Context>, instances: Arc<Instances>) -> String {
    let (storage, mut failures) = (&context.storage, 0);
    loop {
        let delay =
            if failures == 0 { context.timing.inspect_interval } else { jitter(context.timing.retry_delay.after(failures)) };
        // The timeout is the retry.
        let _ = timeout(delay, storage.changed.notified()).await;
        if failures == 0 && storage.known.lock().volumes.is_empty() {
            continue;
        }
        // A full disk must not prevent the deletion, so only the second result counts.
        storage.known.save().await;
        let swept = join_all(context.runtimes.values().map(|runtime| storage.sweep(&**runtime, &instances))).await;
        let is_saved = storage.known.save().await;
        failures = if is_saved && !swept.contains(&false) { 0 } else { failures + 1 };
    }
}

impl Storage {
    /// Deletes the unneeded storage of one runtime. Returns false when a later call has to try again.
    async fn sweep(&self, runtime: &dyn Runtime, instances: &Instances) -> bool {
        let mut volumes = self.known.lock().volumes.clone();
        volumes.retain(|_, volume| volume.runtime == runtime.kind());
        let mut is_complete = true;
        for (name, volume) in volumes {
            let Err(error) = self.sweep_volume(&name, &volume, runtime, instances).await else { continue };
            tracing::debug!(storage = name, %error, "cannot delete an anonymous volume");
            is_complete = false;
            if error.kind == RuntimeErrorKind::Unavailable {
                break;
            }
        }
        is_complete
    }

    async fn sweep_volume(
        &self,
        name: &str,
        volume: &KnownVolume,
        runtime: &dyn Runtime,
        instances: &Instances,
    ) -> Result<(), RuntimeError> {
        for user in volume.users.iter().filter(|user| instances.is_removed(**user)) {
            // After the loss of the ledger, an instance can exist before it has a task.
            if runtime.inspect(*user).await? == Observed::Absent
                && let Some(volume) = self.known.lock().volumes.get_mut(name)
            {
                volume.users.remove(user);
            }
        }
        if self.known.lock().volumes.get(name).is_none_or(|volume| !volume.users.is_empty() || volume.is_unknown_to_cluster) {
            return Ok(());
        }
        // The list is read after the instances, so it is at least as new as the message that removed the last of them.
        if self.kept().as_ref().is_none_or(|names| names.contains(name)) {
            return Ok(());
        }
        runtime.delete_storage(name).await?;
        tracing::info!(storage = name, runtime = %volume.runtime, "deleted an anonymous volume that no slot keeps");
        self.known.lock().volumes.remove(name);
        Ok(())
    }
}
