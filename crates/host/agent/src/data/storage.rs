//! Deletes the storage of anonymous volumes after the cluster has stopped keeping it.
//!
//! The agent deletes only storage that it has seen in one of its instances. All of these must hold:
//! - Each instance that had the storage is removed, in the agent and in the runtime.
//! - This run of the agent has received a list of kept volumes, and the list does not contain the storage.
//! - No earlier list had a newer revision, because a control node can lag behind.
//! - If the storage is older than a restore of the cluster, a list of the restored cluster has contained it.

pub(crate) mod cleaner;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use ring_runtime::AnonymousVolumes;
use ring_types::{ClusterIncarnation, InstanceId, Revision, RuntimeKind};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::file::SavedValue;

/// The anonymous volumes of workers on this host.
pub(crate) struct Storage {
    known: SavedValue<Known>,
    /// The storage that the slots of this node keep. None until a usable list has arrived.
    kept: Mutex<Option<BTreeSet<String>>>,
    changed: Notify,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Known {
    /// Newest revision of a list of kept volumes.
    revision: Revision,
    /// The incarnation of the cluster that has sent that list.
    #[serde(default)]
    incarnation: u64,
    volumes: BTreeMap<String, KnownVolume>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct KnownVolume {
    runtime: RuntimeKind,
    /// Instances that have the volume and may still exist.
    users: BTreeSet<InstanceId>,
    /// A restored cluster may never have heard of the volume, so its lists cannot give it up.
    #[serde(default)]
    is_unknown_to_cluster: bool,
}

impl Storage {
    pub(crate) fn open(data_dir: &Path) -> Self {
        Self { known: SavedValue::open(data_dir.join("slot-volumes.json")), kept: Mutex::default(), changed: Notify::new() }
    }

    /// Records that an instance has these volumes.
    pub(crate) fn add(&self, instance: InstanceId, runtime: RuntimeKind, volumes: &AnonymousVolumes) {
        for name in volumes.values() {
            let unused = KnownVolume { runtime, users: BTreeSet::new(), is_unknown_to_cluster: false };
            self.known.lock().volumes.entry(name.clone()).or_insert(unused).users.insert(instance);
            self.changed.notify_one();
        }
    }

    /// Notes the incarnation of a new session, before its first list.
    pub(crate) fn follow(&self, incarnation: ClusterIncarnation) {
        let mut known = self.known.lock();
        if std::mem::replace(&mut known.incarnation, incarnation.0) != incarnation.0 {
            known.volumes.values_mut().for_each(|volume| volume.is_unknown_to_cluster = true);
        }
    }

    /// Applies the list of an assignment message.
    pub(crate) fn set_kept(&self, revision: Revision, names: BTreeSet<String>) {
        let mut known = self.known.lock();
        for (name, volume) in &mut known.volumes {
            volume.is_unknown_to_cluster &= !names.contains(name);
        }
        *self.kept() = (revision >= known.revision).then_some(names);
        known.revision = known.revision.max(revision);
        self.changed.notify_one();
    }

    /// Requests a check of all storage, because an instance is gone.
    pub(crate) fn check_soon(&self) {
        if !self.known.lock().volumes.is_empty() {
            self.changed.notify_one();
        }
    }

    fn kept(&self) -> MutexGuard<'_, Option<BTreeSet<String>>> {
        ring_support::lock(&self.kept)
    }
}
