//! Updates for the task of one instance. A new value replaces the older one of the same kind, so a mailbox does not grow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use ring_runtime::{AnonymousVolumes, MountedFile, RegistryLogin};
use ring_support::lock;
use ring_types::{Health, InstanceState, RuntimeKind, VolumeId};
use tokio::sync::Notify;

use crate::data::blobs::StoredImages;
use crate::data::freezer::FreezeState;
use crate::instance::client_request::ClientRequest;
use crate::instance::desired::Desired;
use crate::instance::step::Shutdown;

/// Data of a granted claim. It contains secrets, so it must not be written to disk or logs.
#[derive(Clone, Default)]
pub(crate) struct Grant {
    /// Environment variables with the values of secrets.
    pub(crate) environment: BTreeMap<String, String>,
    /// Configs and secrets to mount.
    pub(crate) files: Vec<MountedFile>,
    /// Credentials for the registry of the image.
    pub(crate) registry: Option<RegistryLogin>,
    /// Exports for volumes on a file server, as `server:/path`, by volume name.
    pub(crate) exports: BTreeMap<String, String>,
    /// Ids of local volumes by volume name.
    pub(crate) volume_ids: BTreeMap<String, VolumeId>,
    /// The storage that the instance mounts instead of new anonymous volumes.
    pub(crate) slot_volumes: AnonymousVolumes,
    /// Destinations whose named volume or host folder must exist.
    pub(crate) used_data: BTreeSet<String>,
    /// Where the last version has looked for its data.
    pub(crate) data_paths: ring_types::DataPaths,
    pub(crate) known_successors: Vec<VolumeId>,
    pub(crate) images: StoredImages,
    /// The references of the uploads that other deployments of the namespace merge into volumes.
    pub(crate) other_uploads: BTreeSet<String>,
}

#[derive(Clone)]
pub(crate) enum ClaimAnswer {
    /// The claim is committed. Contains the data that the specification does not have.
    Granted(Grant),
    /// The claim is committed, but a required secret is not available.
    Unusable(String),
    /// The claim was rejected.
    Rejected,
}

/// Changes since the task last read its mailbox.
#[derive(Default)]
#[allow(clippy::struct_excessive_bools, reason = "the updates are independent")]
pub(crate) struct InstanceUpdate {
    /// The current assignment.
    pub(crate) desired: Option<Desired>,
    pub(crate) claim: Option<ClaimAnswer>,
    /// The newest state whose report is committed.
    pub(crate) acknowledged: Option<InstanceState>,
    /// The changed health of the instance.
    pub(crate) health: Option<Health>,
    /// The process has certainly ended.
    pub(crate) process_ended: bool,
    /// See [`ring_state::InstanceReport::memory_kills`].
    pub(crate) memory_kills: u32,
    /// See [`ring_state::InstanceReport::listener`].
    pub(crate) listener: Option<ring_types::Listener>,
    /// The stopping instance has no clients.
    pub(crate) is_unused: bool,
    /// The progress of a shutdown of the host.
    pub(crate) shutdown: Shutdown,
    /// The runtime may have a new state for the instance.
    pub(crate) inspect: bool,
    /// The runtime is available again, so failed operations can be retried.
    pub(crate) recovered: bool,
    /// The client of an attached job has arrived.
    pub(crate) client: Option<ClientRequest>,
    pub(crate) client_lost: bool,
    /// A session was opened. True when its epoch differs, so that earlier claims are invalid.
    pub(crate) epoch_changed: Option<bool>,
}

/// The remains of an instance on this host, for other parts of the agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The process runs, or the task does not know.
    #[default]
    MayRun,
    /// The process was not started or has ended.
    Stopped,
    /// The job still exists, but needs neither its image nor its mounts, because the runtime no longer has the instance.
    Cleared,
    /// The runtime no longer has the instance.
    Removed,
}

#[derive(Default)]
pub(crate) struct Mailbox {
    pub(crate) freeze: Arc<FreezeState>,
    /// The agent has killed the instance to end a stall of the host.
    pub(crate) killed_for_memory: AtomicBool,
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    update: InstanceUpdate,
    pending: bool,
    /// The runtime of the instance, for other parts of the agent.
    runtime: Option<RuntimeKind>,
    presence: Presence,
    /// The ledger has the exit status. The state in the assignment can be older.
    has_exited: bool,
}

impl Mailbox {
    /// Adds an update and wakes the task.
    pub(crate) fn put(&self, change: impl FnOnce(&mut InstanceUpdate)) {
        let mut state = lock(&self.state);
        change(&mut state.update);
        state.pending = true;
        drop(state);
        self.changed.notify_one();
    }

    /// Takes all updates. None when there are none.
    pub(crate) fn take(&self) -> Option<InstanceUpdate> {
        let mut state = lock(&self.state);
        std::mem::take(&mut state.pending).then(|| std::mem::take(&mut state.update))
    }

    pub(crate) fn is_empty(&self) -> bool {
        !lock(&self.state).pending
    }

    /// Waits for the next update.
    pub(crate) async fn next(&self) -> InstanceUpdate {
        loop {
            if let Some(update) = self.take() {
                return update;
            }
            self.changed.notified().await;
        }
    }

    pub(crate) fn runtime(&self) -> Option<RuntimeKind> {
        lock(&self.state).runtime
    }

    pub(crate) fn presence(&self) -> Presence {
        lock(&self.state).presence
    }

    /// Returns the previous value.
    pub(crate) fn set_presence(&self, presence: Presence) -> Presence {
        std::mem::replace(&mut lock(&self.state).presence, presence)
    }

    pub(crate) fn has_exited(&self) -> bool {
        lock(&self.state).has_exited
    }

    pub(crate) fn set_exited(&self) {
        lock(&self.state).has_exited = true;
    }

    pub(crate) fn set_runtime(&self, kind: RuntimeKind) {
        lock(&self.state).runtime = Some(kind);
    }
}
