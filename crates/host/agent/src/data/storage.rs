//! Deletes the storage of anonymous volumes after the cluster has stopped keeping it.
//!
//! The agent deletes only storage that it has seen in one of its instances. All of these must hold:
//! - Each instance that had the storage is removed, in the agent and in the runtime.
//! - This run of the agent has received a list of kept volumes, and the list does not contain the storage.
//! - No earlier list had a newer revision, because a control node can lag behind.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::future::join_all;
use ring_runtime::{AnonymousVolumes, Observed, Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, Revision, RuntimeKind};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::file::SavedValue;
use crate::context::{Context, backoff};
use crate::instance::instances::Instances;

/// The anonymous volumes of workers on this host.
pub(crate) struct Storage {
    known: SavedValue<Known>,
    kept: Mutex<Kept>,
    changed: Notify,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Known {
    /// Newest revision of a list of kept volumes.
    revision: Revision,
    volumes: BTreeMap<String, KnownVolume>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct KnownVolume {
    runtime: RuntimeKind,
    /// Instances that have the volume and may still exist.
    users: BTreeSet<InstanceId>,
}

/// The storage that the slots of this node keep.
enum Kept {
    /// No usable list has arrived.
    Unknown,
    /// The cluster version has no slot volumes.
    Unsupported,
    Names(BTreeSet<String>),
}

impl Storage {
    pub(crate) fn open(data_dir: &Path) -> Self {
        Self {
            known: SavedValue::open(data_dir.join("slot-volumes.json")),
            kept: Mutex::new(Kept::Unknown),
            changed: Notify::new(),
        }
    }

    /// Records that an instance has these volumes.
    pub(crate) fn add(&self, instance: InstanceId, runtime: RuntimeKind, volumes: &AnonymousVolumes) {
        for name in volumes.values() {
            let unused = KnownVolume { runtime, users: BTreeSet::new() };
            self.known.lock().volumes.entry(name.clone()).or_insert(unused).users.insert(instance);
            self.changed.notify_one();
        }
    }

    /// Applies the list of an assignment message. None stands for a complete message without a list.
    pub(crate) fn set_kept(&self, revision: Revision, names: Option<BTreeSet<String>>) {
        let mut known = self.known.lock();
        *self.kept() = match names {
            None => Kept::Unsupported,
            Some(_) if revision < known.revision => Kept::Unknown,
            Some(names) => {
                known.revision = revision;
                Kept::Names(names)
            }
        };
        self.changed.notify_one();
    }

    /// Requests a check of all storage, because an instance is gone.
    pub(crate) fn check_soon(&self) {
        if !self.known.lock().volumes.is_empty() {
            self.changed.notify_one();
        }
    }

    /// Deletes the unneeded storage of one runtime. Returns false when a later call has to try again.
    async fn sweep(&self, runtime: &dyn Runtime, context: &Context, instances: &Instances) -> bool {
        let mut volumes = self.known.lock().volumes.clone();
        volumes.retain(|_, volume| volume.runtime == runtime.kind());
        let mut is_complete = true;
        for (name, volume) in volumes {
            let Err(error) = self.sweep_volume(&name, &volume, (runtime, context, instances)).await else { continue };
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
        (runtime, context, instances): (&dyn Runtime, &Context, &Instances),
    ) -> Result<(), RuntimeError> {
        for user in volume.users.iter().filter(|user| instances.is_removed(**user)) {
            // After the loss of the ledger, an instance can exist before it has a task.
            if runtime.inspect(*user).await? == Observed::Absent
                && let Some(volume) = self.known.lock().volumes.get_mut(name)
            {
                volume.users.remove(user);
            }
        }
        if self.known.lock().volumes.get(name).is_none_or(|volume| !volume.users.is_empty()) {
            return Ok(());
        }
        // The list is read after the instances, so it is at least as new as the message that removed the last of them.
        let must_delete = match &*self.kept() {
            Kept::Names(names) if !names.contains(name) => true,
            // The runtime has deleted the volume with its instance.
            Kept::Unsupported if !context.stores_data() => false,
            Kept::Names(_) | Kept::Unsupported | Kept::Unknown => return Ok(()),
        };
        if must_delete {
            runtime.delete_storage(name).await?;
            tracing::info!(storage = name, runtime = %volume.runtime, "deleted an anonymous volume that no slot keeps");
        }
        self.known.lock().volumes.remove(name);
        Ok(())
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Saves the known storage and deletes the unneeded one after each change. Never returns.
pub(crate) async fn clean_up(context: Arc<Context>, instances: Arc<Instances>) -> String {
    let (storage, mut failures) = (&context.storage, 0);
    loop {
        let delay = if failures == 0 { context.timing.inspect_interval } else { backoff(failures, context.timing.retry_delay) };
        // The timeout is the retry.
        let _ = timeout(delay, storage.changed.notified()).await;
        if failures == 0 && storage.known.lock().volumes.is_empty() {
            continue;
        }
        // A full disk must not prevent the deletion, so only the second result counts.
        storage.known.save().await;
        let swept = join_all(context.runtimes.values().map(|runtime| storage.sweep(&**runtime, &context, &instances))).await;
        let is_saved = storage.known.save().await;
        failures = if is_saved && !swept.contains(&false) { 0 } else { failures + 1 };
    }
}
