//! Records where the data of each slot is, from placements and reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{DeploymentId, ExitOutcome, Goal, InstanceState, Kind, NodeId, NodeStatus, RuntimeKind, Specification};

use super::Tx;
use super::amend::equal_apart_from_policies;
use crate::{ApplyDeployment, Deployment, Instance, Row, RowKey, SlotHome, SlotKey, limits};

/// Whether the stored homes of a deployment show where its data is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Homes {
    Current,
    /// The instances could move without their data until now.
    Outdated,
}

impl Instance {
    /// A process of the instance may have written to its mounts.
    pub fn may_have_run(&self) -> bool {
        let never_started = matches!(self.exit.as_deref().map(|exit| &exit.outcome), Some(ExitOutcome::NotStarted { .. }));
        self.state >= InstanceState::Running && self.claim.is_some() && !self.hold && !never_started
    }
}

impl Tx<'_> {
    /// Binds a slot at its placement. The first report would be too late, because the node can be lost after the start.
    pub(super) fn bind_slot(&mut self, deployment: &Deployment, slot: u32, node: NodeId) {
        if self.state.keeps_folders(deployment) && self.state.folder_home(deployment, slot).is_none() {
            self.put_home(SlotHome { folders: folders(deployment), ..self.new_home(deployment.slot_key(None, slot), node) });
        }
        if self.state.keeps_anonymous_volumes(deployment) && self.state.volume_home(deployment, slot).is_none() {
            self.put_home(self.new_home(deployment.slot_key(Some(deployment.volume_owner()), slot), node));
        }
    }

    /// Updates the location of the data after an instance has changed.
    pub(super) fn record_data(&mut self, before: &Instance, after: &Instance) {
        let has_run = after.may_have_run();
        let has_ended = before.state.is_live() && !after.state.is_live();
        let has_changed = has_run != before.may_have_run() || before.volumes != after.volumes || (has_ended && !has_run);
        let found = self.state.deployment(after.deployment).filter(|_| has_changed);
        let Some(deployment) = found.cloned() else { return };
        // A restart can be older than this report, and continues with the same volumes.
        let is_missing = |d: &&Arc<Deployment>| after.volumes.keys().any(|path| !d.anonymous_volumes.contains(path));
        for version in self.versions_with_volumes_of(&deployment).filter(is_missing).cloned().collect::<Vec<_>>() {
            let all: BTreeSet<_> = version.anonymous_volumes.iter().chain(after.volumes.keys()).cloned().collect();
            self.edit_deployment(&version, |d| d.anonymous_volumes = all.into_iter().collect());
        }
        if has_run {
            self.mark_volumes_used(&deployment, after.slot, after.node);
            self.record_homes(after.deployment, after, Homes::Current);
        } else if has_ended && !deployment.spec.every_node {
            self.release_unused(&deployment, after);
        }
    }

    /// The owner and the destinations of the anonymous volumes that a new version continues to use. A restart keeps those of
    /// `before`, and a rollback returns to those of the previous version. Any other version keeps them too, unless both
    /// have `anonymous_volumes: replace`.
    pub(super) fn inherited_volumes(
        &self,
        before: &Deployment,
        request: &ApplyDeployment,
    ) -> (Option<DeploymentId>, Vec<String>) {
        if request.spec.kind == Kind::Job {
            return (None, Vec::new());
        }
        let is_requested = |spec: &Specification| equal_apart_from_policies(spec, &request.spec);
        let previous = before.previous.as_ref().filter(|previous| is_requested(&previous.spec));
        let skipped = before.skipped.as_ref().filter(|skipped| is_requested(&skipped.spec));
        let owner = previous.and_then(|previous| previous.volume_origin).or(skipped.map(|skipped| skipped.volume_origin));
        // Despite `keep`, the requested version returns to its own volumes if the present one has never worked, or if a skipped
        // version has given up the kept ones.
        let returns = before.untested || previous.is_some_and(|previous| previous.spec.keep_anonymous);
        let has_own = returns && owner.is_some_and(|owner| owner != before.volume_owner());
        // The field of the old version counts too, because a rollback can return to a manifest from before the field.
        let keeps = (request.spec.keep_anonymous || before.spec.keep_anonymous) && !has_own;
        // Versions without volumes share no owner, so a volume that only the new image declares cannot block a rolling update.
        let has_volumes = || !before.anonymous_volumes.is_empty() || self.may_have_unknown_volumes(before);
        if (keeps && has_volumes()) || is_requested(&before.spec) {
            return (Some(before.volume_owner()), before.anonymous_volumes.clone());
        }
        let homes = self.state.homes_named(&before.spec.namespace, &before.spec.name).filter(|home| home.owner == owner);
        let homes: Vec<_> = homes.filter(|_| owner.is_some()).collect();
        // A rollback is urgent, so it must not wait for volumes that the update has already given up. Those of the last
        // version that has worked are not given up.
        let is_usable = |node| self.state.node(node).is_some_and(|node| node.status == NodeStatus::Ready && node.schedulable);
        if homes.is_empty() || !(before.untested || homes.iter().all(|home| is_usable(home.node))) {
            return (None, Vec::new());
        }
        let destinations: BTreeSet<_> = homes.iter().flat_map(|home| home.volumes.keys().cloned()).collect();
        (owner, destinations.into_iter().collect())
    }

    /// Whether nothing serves yet, and the image may declare volumes that no instance has reported.
    pub(super) fn may_have_unknown_volumes(&self, worker: &Deployment) -> bool {
        let versions = self.state.deployments_named(&worker.spec.namespace, &worker.spec.name);
        // The planner is about to stop the instances of a deleted parent.
        let is_replaced = |d: &Deployment| d.deleting && worker.parent == Some(d.id);
        let versions = versions.filter(|d| !is_replaced(d));
        // The instances of a cancelled update serve until this version is back.
        let counts = |i: &&Arc<Instance>| i.deployment == worker.id || i.goal == Goal::Run;
        worker.spec.runtime != RuntimeKind::Process
            && worker.spec.stays_with_data()
            && worker.anonymous_volumes.is_empty()
            && !versions.flat_map(|version| self.state.instances_of(version.id)).filter(counts).any(|i| i.may_have_run())
    }

    /// The deployment, its restarts, and the versions that it restarts.
    fn versions_with_volumes_of<'a>(&'a self, deployment: &'a Deployment) -> impl Iterator<Item = &'a Arc<Deployment>> {
        let versions = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        versions.filter(|version| version.volume_owner() == deployment.volume_owner())
    }

    /// Whether a restart waits for the end of this slot, so that it can still continue with its volumes.
    fn is_awaited(&self, deployment: &Deployment, slot: u32) -> bool {
        let waits = |d: &Arc<Deployment>| !d.deleting && self.state.instances_of_slot(d.id, slot).next().is_none();
        deployment.deleting
            && self.state.volume_home(deployment, slot).is_none()
            && self.versions_with_volumes_of(deployment).any(waits)
    }

    /// Records the data of the running instances, after a change of the rules for data.
    pub(super) fn adopt_instances(&mut self, deployment: DeploymentId, homes: Homes) {
        let is_current = |i: &&Arc<Instance>| i.goal == Goal::Run && i.may_have_run();
        let mut instances: Vec<_> = self.state.instances_of(deployment).filter(is_current).cloned().collect();
        // The latest instance of a slot decides.
        instances.sort_by_key(|i| (i.slot, i.attempt, i.created_at));
        for instance in instances {
            self.record_homes(deployment, &instance, homes);
        }
    }

    fn record_homes(&mut self, deployment: DeploymentId, instance: &Instance, homes: Homes) {
        let Some(deployment) = self.state.deployment(deployment).cloned() else { return };
        let slot = self.normalise_slot(&deployment, instance, homes);
        if self.state.keeps_folders(&deployment) {
            self.record_home(deployment.slot_key(None, slot), instance, |home| home.folders = folders(&deployment));
        } else if deployment.spec.has_host_address() {
            let key = deployment.slot_key(None, 0);
            // The folders of an earlier version keep their node, for a rollback.
            if self.state.slot_home(&key).is_none_or(|home| home.folders.is_empty()) {
                self.record_home(key, instance, |_| {});
            }
        }
        if self.state.keeps_anonymous_volumes(&deployment) {
            let key = deployment.slot_key(Some(deployment.volume_owner()), slot);
            if !instance.volumes.is_empty() && self.is_awaited(&deployment, slot) {
                self.put_home(self.new_home(key.clone(), instance.node));
            }
            let keeps = self.versions_with_volumes_of(&deployment).any(|version| version.spec.keep_anonymous);
            self.record_home(key, instance, |home| {
                if keeps {
                    // Another image can lack a volume that a rollback needs, and a failed update can have written to a new one.
                    let counts = |path: &String| instance.goal == Goal::Run || !home.volumes.contains_key(path);
                    let reported: Vec<_> = instance.volumes.clone().into_iter().filter(|(path, _)| counts(path)).collect();
                    home.volumes.extend(reported);
                } else if !instance.volumes.is_empty() && (instance.goal == Goal::Run || home.volumes.is_empty()) {
                    home.volumes.clone_from(&instance.volumes);
                }
            });
        }
    }

    /// An instance that is being stopped confirms a home, but creates none: the user may have chosen an empty start elsewhere.
    fn record_home(&mut self, key: SlotKey, instance: &Instance, edit: impl FnOnce(&mut SlotHome)) {
        let known = self.state.slot_home(&key).filter(|home| home.node == instance.node).cloned();
        if known.is_none() && instance.goal > Goal::Run {
            return;
        }
        let mut home = known.as_deref().cloned().unwrap_or_else(|| self.new_home(key, instance.node));
        home.used = true;
        edit(&mut home);
        if known.as_deref() != Some(&home) {
            self.put_home(home);
        }
    }

    /// A drain or rebalance can leave an instance in a slot above the replicas. That slot is never filled again, so an instance
    /// that turns out to have data takes a free lower one.
    fn normalise_slot(&mut self, deployment: &Deployment, instance: &Instance, homes: Homes) -> u32 {
        let replicas = deployment.desired_replicas();
        let is_kept = deployment.spec.kind == Kind::Worker && instance.goal == Goal::Run && self.state.has_slot_data(deployment);
        // The volumes of a member are named after its slot.
        if instance.slot < replicas || !is_kept || deployment.spec.has_replica_volumes() || deployment.spec.every_node {
            return instance.slot;
        }
        // Fewer replicas also leave an instance above them. Its data must neither replace that of another slot, nor belong to two.
        let trusts_homes = homes == Homes::Current;
        let has_data = |slot: u32| trusts_homes && self.state.home_node(deployment, slot).is_some();
        if has_data(instance.slot) {
            return instance.slot;
        }
        let is_free = |slot: &u32| {
            let mut others = self.state.instances_of_slot(deployment.id, *slot);
            !has_data(*slot) && others.all(|i| i.goal > Goal::Run && !i.state.is_live())
        };
        let Some(slot) = (0..replicas).find(is_free) else { return instance.slot };
        self.put_instance(Instance { slot, generation: instance.generation.next(), ..instance.clone() });
        slot
    }

    /// Frees the node of a slot and of named volumes that no instance has used, so that the next start can avoid a broken node.
    fn release_unused(&mut self, deployment: &Deployment, failed: &Instance) {
        let homes = [self.state.folder_home(deployment, failed.slot), self.state.volume_home(deployment, failed.slot)];
        // Only the placement that chose the node can undo this. After an empty start, the node can still have a part of the data.
        let is_new = |home: &&Arc<SlotHome>| !home.used && home.node == failed.node && home.updated_at == failed.created_at;
        let keys: Vec<_> = homes.into_iter().flatten().filter(is_new).map(|home| home.key()).collect();
        let versions = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let has_successor = versions.flat_map(|d| self.state.instances_of_slot(d.id, failed.slot)).any(|i| i.state.is_live());
        for key in keys.into_iter().filter(|_| !has_successor) {
            self.delete(RowKey::SlotHome(Box::new(key)));
        }
        self.release_unused_volumes(deployment, failed);
    }

    /// Deletes the homes that no version needs after `forgotten` was deleted.
    pub(super) fn forget_homes(&mut self, forgotten: &Deployment) {
        let (namespace, name) = (&forgotten.spec.namespace, forgotten.home_name());
        let versions: Vec<_> = self.state.deployments_named(namespace, name).collect();
        let earlier =
            |d: &Deployment| [d.previous.as_ref().and_then(|p| p.volume_origin), d.skipped.as_ref().map(|s| s.volume_origin)];
        let owners: BTreeSet<_> =
            versions.iter().flat_map(|d| earlier(d).into_iter().flatten().chain([d.volume_owner()])).collect();
        let is_worker = forgotten.spec.kind == Kind::Worker;
        // Users expect the data and the address of a worker when they apply the same name again.
        let outlives = |home: &SlotHome| {
            let is_place = !home.folders.is_empty() || forgotten.spec.has_host_address();
            is_worker && home.used && is_place
        };
        let is_left = |home: &SlotHome| {
            let is_discarded = is_worker && !forgotten.spec.keep_anonymous;
            let is_earlier = earlier(forgotten).contains(&home.owner) && home.owner != Some(forgotten.volume_owner());
            self.state.is_left_over(home) && !is_discarded && !(is_worker && is_earlier)
        };
        let is_kept = |home: &SlotHome| match home.owner {
            Some(id) => owners.contains(&id) || is_left(home),
            None => !versions.is_empty() || outlives(home),
        };
        let (kept, unused): (Vec<_>, Vec<_>) = self.state.homes_named(namespace, name).cloned().partition(|home| is_kept(home));
        let leaves_homes = versions.is_empty() && !kept.is_empty();
        self.delete_homes(unused);
        if leaves_homes && self.state.slot_homes.len() > limits::HOMES_OF_DELETED_WORKERS {
            let mut left = self.homes_of_deleted_workers(|home| home.owner.is_none());
            left.sort_by_key(|home| std::cmp::Reverse(home.updated_at));
            self.delete_homes(left.into_iter().skip(limits::HOMES_OF_DELETED_WORKERS));
        }
    }

    /// A deleted worker that is applied again must not wait for a node that an operator has removed since then.
    pub(super) fn forget_homes_on(&mut self, node: NodeId) {
        self.delete_homes(self.homes_of_deleted_workers(|home| home.node == node));
    }

    fn homes_of_deleted_workers(&self, select: impl Fn(&SlotHome) -> bool) -> Vec<Arc<SlotHome>> {
        let is_deleted = |home: &SlotHome| self.state.deployments_named(&home.namespace, &home.name).next().is_none();
        self.state.slot_homes().filter(|home| select(home) && is_deleted(home)).cloned().collect()
    }

    pub(super) fn delete_homes(&mut self, homes: impl IntoIterator<Item = Arc<SlotHome>>) {
        for home in homes {
            self.delete(RowKey::SlotHome(Box::new(home.key())));
        }
    }

    pub(super) fn new_home(&self, SlotKey { namespace, name, owner, slot }: SlotKey, node: NodeId) -> SlotHome {
        let (folders, volumes) = (Vec::new(), BTreeMap::new());
        SlotHome {
            namespace,
            name,
            owner,
            slot,
            node,
            folders,
            volumes,
            used: false,
            updated_at: self.at,
            version: self.revision,
        }
    }

    pub(super) fn put_home(&mut self, home: SlotHome) {
        self.put(Row::SlotHome(Arc::new(SlotHome { updated_at: self.at, version: self.revision, ..home })));
    }
}

fn folders(deployment: &Deployment) -> Vec<String> {
    deployment.spec.data_folders().map(|mount| mount.source.clone()).collect()
}
