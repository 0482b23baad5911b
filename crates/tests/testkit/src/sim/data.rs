//! Models the user data on the hosts, and checks two invariants: data stays with its slot, and one version writes.
//!
//! The model ignores what a process writes. Each new volume or folder gets a unique [`Content`], so an empty one differs from all
//! earlier ones.

use std::collections::{BTreeMap, BTreeSet};

use ring_runtime::{AnonymousVolumes, Observed};
use ring_state::{Command, Reply, RowKey, State};
use ring_types::{DeploymentId, Goal, InstanceId, InstanceState, Name, Permission, Specification, VolumeKind};

use super::agent::Container;
use super::check::{Checked, ensure};
use super::run::Sim;

/// The name of the worker whose image declares a volume.
pub(crate) const IMAGE_WITH_VOLUME: &str = "db-image";
/// The destination of all writable mounts. A deployment has at most one.
pub(crate) const DESTINATION: &str = "/data";

/// A place for data on one host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Storage {
    Folder(String),
    Named(String),
    Anonymous(String),
}

/// The identity of the data in a [`Storage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Content(u64);

/// The data of one host.
pub(crate) type Disk = BTreeMap<Storage, Content>;

/// The writable mount of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) storage: Storage,
    pub(crate) content: Content,
}

/// A slot of a name. Anonymous volumes belong only to one version and its restarts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    name: Name,
    slot: u32,
    first_version: Option<DeploymentId>,
}

/// The expectations of the users.
#[derive(Default)]
pub(crate) struct UserData {
    created: u64,
    /// The data of each slot that the cluster has shown as running. Clients may have written to it.
    expected: BTreeMap<Owner, Content>,
    /// The mount of each started instance.
    started: BTreeMap<InstanceId, Mount>,
    /// For each version from a restart, the first version of its chain of restarts.
    first_versions: BTreeMap<DeploymentId, DeploymentId>,
    /// The data that an operator has deleted.
    pub(crate) pruned: BTreeSet<Content>,
}

impl Storage {
    /// Returns the writable named volume or host folder of a specification.
    pub(crate) fn of(spec: &Specification) -> Option<Self> {
        let mount = spec.volumes.iter().find(|mount| mount.permission == Permission::ReadWrite)?;
        Some(if mount.kind == VolumeKind::Bind { Self::Folder(mount.source.clone()) } else { Self::Named(mount.source.clone()) })
    }
}

impl Container {
    /// Returns the anonymous volumes as a runtime names them.
    pub(crate) fn anonymous_volumes(&self) -> AnonymousVolumes {
        match &self.mount {
            Some(Mount { storage: Storage::Anonymous(name), .. }) => [(DESTINATION.to_owned(), name.clone())].into(),
            _ => AnonymousVolumes::new(),
        }
    }
}

impl UserData {
    pub(crate) fn new_content(&mut self) -> Content {
        self.created += 1;
        Content(self.created)
    }

    fn owner(&self, deployment: DeploymentId, spec: &Specification, slot: u32) -> Owner {
        let first_version = Storage::of(spec).is_none().then(|| self.first_version(deployment));
        Owner { name: spec.name.clone(), slot, first_version }
    }

    fn first_version(&self, deployment: DeploymentId) -> DeploymentId {
        self.first_versions.get(&deployment).copied().unwrap_or(deployment)
    }
}

impl Sim {
    /// Updates the expectations after a log entry.
    pub(crate) fn track_data(&mut self, command: &Command, reply: &Reply, (before, after): (&State, &State), keys: &[RowKey]) {
        match command {
            _ if matches!(reply, Reply::Refused(_)) => {}
            Command::RestartDeployment(restart) if before.deployment(restart.successor).is_none() => {
                let first = self.data.first_version(restart.id);
                self.data.first_versions.insert(restart.successor, first);
            }
            // A repeated request has the same reply, but changes nothing.
            Command::StartDeployment { id, empty: true, slot, .. } if keys.iter().any(|key| matches!(key, RowKey::Event(..))) => {
                let name = after.deployment(*id).map(|deployment| &deployment.spec.name);
                self.data.expected.retain(|owner, _| Some(&owner.name) != name || Some(owner.slot) != *slot);
                self.broken.history.empty_starts += 1;
            }
            _ => {}
        }
        for key in keys {
            let RowKey::Instance(id) = key else { continue };
            let is_running = |state: &State| state.instance(*id).is_some_and(|i| i.state == InstanceState::Running);
            let Some(mount) = self.data.started.get(id).filter(|_| is_running(after) && !is_running(before)) else { continue };
            let Some(instance) = after.instance(*id).filter(|instance| instance.goal == Goal::Run) else { continue };
            if let Some(deployment) = after.deployment(instance.deployment) {
                self.data.expected.insert(self.data.owner(deployment.id, &deployment.spec, instance.slot), mount.content);
            }
        }
    }

    /// Checks the data of a process at its start.
    pub(crate) fn check_data_at_start(&mut self, node: usize, instance: InstanceId) -> Checked {
        let containers = &self.agents[node].runtime;
        let Some((container, mount)) = containers.get(&instance).and_then(|c| Some((c, c.mount.as_ref()?))) else {
            return Ok(());
        };
        self.data.started.insert(instance, mount.clone());
        let (name, slot) = (&container.spec.name, container.slot);
        // Different slots on one host share a host folder, because the user has chosen one path for all of them.
        let writes_too = |other: &Container| {
            let conflicts = other.slot == slot || !matches!(mount.storage, Storage::Folder(_));
            conflicts && other.mount.as_ref() == Some(mount) && matches!(other.observed, Observed::Running { .. })
        };
        if let Some((other, _)) = containers.iter().find(|(id, other)| **id != instance && writes_too(other)) {
            return Err(format!("two processes write to {:?} of {name}, slot {slot}: {other} and {instance}", mount.storage));
        }
        // A late start of an instance that the cluster has given up gets no requests.
        let is_wanted = self.control.tip().instance(instance).is_some_and(|i| i.goal == Goal::Run && i.state.is_live());
        let expected = self.data.expected.get(&self.data.owner(container.deployment, &container.spec, slot));
        let Some(expected) = expected.filter(|_| is_wanted) else { return Ok(()) };
        self.broken.history.starts_with_data += 1;
        ensure(*expected == mount.content, || {
            format!("{instance} of {name}, slot {slot}, starts without its data: {mount:?} instead of {expected:?}")
        })
    }

    /// Checks a start that is blocked because of missing data. Only an operator may have caused this.
    pub(crate) fn check_missing_data(&mut self, deployment: DeploymentId, spec: &Specification, slot: u32) -> Checked {
        self.broken.history.blocked_starts += 1;
        let expected = self.data.expected.get(&self.data.owner(deployment, spec, slot));
        ensure(expected.is_none_or(|content| self.data.pruned.contains(content)), || {
            format!("{}, slot {slot}, does not find its data {expected:?}, although no operator has deleted it", spec.name)
        })
    }
}
