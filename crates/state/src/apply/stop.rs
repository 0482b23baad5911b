//! Commands that stop and start deployments, and that let slots start without their data.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{DeploymentId, Feature, Goal, InstanceState, Kind, NodeId, Obstacle, StopCause};

use super::{CommandResult, EventSubject, Tx};
use crate::refusal::{full_name, name_of, reason};
use crate::{
    Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, Instance, RefusalReason, Reply, Row, SlotHome, Table,
    Volume, may_run,
};

impl Tx<'_> {
    pub(super) fn stop_deployment(&mut self, id: DeploymentId) -> CommandResult {
        let current = self.current_version(id)?;
        let deployment = name_of(&current.spec);
        if current.schedule.is_some() {
            return Err(reason!(StopSchedule, deployment));
        }
        if current.is_rolling_out() {
            return Err(reason!(StopDuringUpdate, deployment));
        }
        if current.stopped || current.is_finished_job() {
            return Ok(outcome(id, DeploymentChange::Unchanged));
        }
        self.edit_deployment(&current, |d| d.stopped = true);
        self.interrupt_jobs(&current.spec.namespace, &current.spec.name);
        self.event(id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, "stop requested".to_owned());
        Ok(outcome(id, DeploymentChange::Scaled))
    }

    pub(super) fn start_deployment(&mut self, id: DeploymentId, empty: bool, slot: Option<u32>) -> CommandResult {
        let current = self.current_version(id)?;
        if empty {
            self.start_empty(&current, slot)?;
        } else if current.spec.kind == Kind::Job {
            return Err(reason!(StartJob, deployment = name_of(&current.spec)));
        }
        let repeats = !empty && self.clear_ended(id, |instance| instance.completes_slot(&current.spec));
        let started = self.amend(&current, &current.spec);
        if empty || repeats {
            self.reopen_verdict(id);
        }
        let has_effect = empty || self.resume_parent(&current) || repeats;
        Ok(outcome(id, if has_effect { DeploymentChange::Scaled } else { started.outcome }))
    }

    /// Starts the stopped old version of an update that still waits, for example after a failed migration.
    fn resume_parent(&mut self, update: &Deployment) -> bool {
        let waits = self.state.instances_of(update.id).next().is_none() && self.state.has(Feature::WatchedReleases);
        self.state.parent_of(update).filter(|_| waits).map(|parent| parent.id).is_some_and(|parent| self.resume(parent))
    }

    fn current_version(&self, id: DeploymentId) -> Result<Arc<Deployment>, RefusalReason> {
        let missing = || RefusalReason::not_found(Table::Deployment, id);
        let spec = &self.state.deployment(id).ok_or_else(missing)?.spec;
        let current = self.state.deployment_named(&spec.namespace, &spec.name).ok_or_else(missing)?;
        if current.id != id {
            return Err(reason!(OldVersion, deployment = name_of(spec), id, current = current.id));
        }
        Ok(current.clone())
    }

    /// Forgets the data of the slots that wait for it. Host folders and named volumes stay on their nodes.
    fn start_empty(&mut self, deployment: &Arc<Deployment>, only: Option<u32>) -> Result<(), RefusalReason> {
        let mut slots = self.state.wanted_slots(deployment);
        slots.extend((slots.is_empty() && !deployment.spec.every_node).then_some(0));
        let selected = slots.into_iter().filter(|slot| only.is_none_or(|only| only == *slot));
        // These slots keep their other volumes and folders.
        let unlocked: Vec<u32> = selected.clone().filter(|slot| self.release_kept_locks(deployment, *slot)).collect();
        for slot in &unlocked {
            self.note_empty_start(deployment, *slot);
        }
        if !unlocked.is_empty() {
            return Ok(());
        }
        let is_single = only.is_some() || deployment.desired_replicas() <= 1;
        let waiting: Vec<u32> = selected.filter(|slot| self.waits_for_data(deployment, *slot, is_single)).collect();
        if waiting.is_empty() {
            let deployment = name_of(&deployment.spec);
            return Err(match only {
                Some(slot) => reason!(SlotDoesNotWait, deployment, slot),
                None => reason!(NoSlotWaits, deployment),
            });
        }
        self.forget_volume_data(deployment, &waiting)?;
        for slot in waiting {
            self.forget_slot_data(deployment, slot);
            self.clear_slot(deployment, slot);
            self.note_empty_start(deployment, slot);
        }
        Ok(())
    }

    fn note_empty_start(&mut self, deployment: &Deployment, slot: u32) {
        let message = format!("slot {slot} starts without its data, as a user requested");
        self.event(deployment.id, EventLevel::Warning, EventKind::RestartRequested, EventSubject::NONE, message);
    }

    /// `is_single`: the request can mean only this slot. Otherwise it could discard the data of slots that merely wait for their
    /// turn in an update.
    fn waits_for_data(&self, deployment: &Deployment, slot: u32, is_single: bool) -> bool {
        let Some(node) = self.state.data_node(deployment, slot) else { return false };
        let is_live = |d: &Deployment| self.state.instances_of_slot(d.id, slot).any(|i| i.state.is_live());
        if deployment.spec.kind == Kind::Job && self.state.instances_of(deployment.id).any(|i| i.state == InstanceState::Running)
        {
            return false;
        }
        let mut versions = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let is_unplaced = deployment.placement_failure.is_some() && !is_live(deployment);
        self.is_leaving(node, deployment)
            || self.reports_missing_data(deployment, slot)
            || (is_unplaced && (is_single || !versions.any(|version| is_live(version))))
    }

    /// The node will not run the deployment again without an operator.
    fn is_leaving(&self, node: NodeId, deployment: &Deployment) -> bool {
        let outage = self.state.node(node).and_then(|node| node.outage(deployment.spec.runtime));
        self.state.is_lost_or_removed(node) || self.state.is_draining(node) || outage.is_some_and(|outage| outage.lost)
    }

    fn reports_missing_data(&self, deployment: &Deployment, slot: u32) -> bool {
        let is_missing = |i: &Instance| i.start_obstacle() == Some(Obstacle::DataMissing);
        let ended_or_running = self.state.instances_of_slot(deployment.id, slot).filter(|i| i.state >= InstanceState::Running);
        ended_or_running.max_by_key(|i| (i.attempt, i.created_at)).is_some_and(|latest| is_missing(latest))
    }

    /// A slot that misses data on a working node stays there, because its other folders can be intact.
    fn forget_slot_data(&mut self, deployment: &Deployment, slot: u32) {
        let homes = [self.state.folder_home(deployment, slot), self.state.volume_home(deployment, slot)];
        for home in homes.into_iter().flatten().cloned().collect::<Vec<_>>() {
            if self.reports_missing_data(deployment, slot) && !self.is_leaving(home.node, deployment) {
                // The time stays, so that no failed start appears to have created the home.
                let (volumes, version) = (BTreeMap::new(), self.revision);
                self.put(Row::SlotHome(Arc::new(SlotHome { used: false, volumes, version, ..SlotHome::clone(&home) })));
            } else {
                self.delete_homes([home]);
            }
        }
    }

    /// Lets the named volumes be created again. If a working node misses data, they stay there, because some can be intact.
    fn forget_volume_data(&mut self, deployment: &Deployment, slots: &[u32]) -> Result<(), RefusalReason> {
        let mut volumes = BTreeMap::new();
        for slot in slots {
            for volume in self.state.slot_volumes(deployment, *slot) {
                volumes.entry(volume.id).or_insert((volume.clone(), true)).1 &= self.reports_missing_data(deployment, *slot);
            }
        }
        for (volume, on_same_node) in volumes.into_values() {
            self.state.check_no_transfer(&volume.namespace, &volume.name)?;
            let stays = on_same_node && volume.node.is_some_and(|node| !self.is_leaving(node, deployment));
            let runs = |d: &Deployment| self.state.instances_of(d.id).any(|i| may_run(i) && !self.state.is_lost(i));
            let others = self.state.deployments_mounting(&volume).filter(|d| d.spec.name != deployment.spec.name && runs(d));
            let others: BTreeSet<_> = others.map(|d| name_of(&d.spec)).collect();
            if let Some(other) = others.first().filter(|_| !stays) {
                return Err(reason!(VolumeStillShared, deployment = other, volume = full_name(&volume.namespace, &volume.name)));
            }
            // The time stays, so that no failed start appears to have bound the volume.
            let (node, version) = (volume.node.filter(|_| stays), self.revision);
            self.put(Row::Volume(Arc::new(Volume { used: false, node, version, ..Volume::clone(&volume) })));
        }
        Ok(())
    }

    /// Removes the instances of a slot, so that the next one starts at once. Attempts of a job that ran keep their results.
    pub(super) fn clear_slot(&mut self, deployment: &Deployment, slot: u32) {
        let is_cleared = |i: &&Arc<Instance>| i.goal < Goal::Remove && (deployment.spec.kind == Kind::Worker || i.never_ran());
        for instance in self.state.instances_of_slot(deployment.id, slot).filter(is_cleared).cloned().collect::<Vec<_>>() {
            let (generation, stop_cause) = (instance.generation.next(), instance.stop_cause.or(Some(StopCause::Cleared)));
            self.put_instance(Instance { generation, goal: Goal::Remove, stop_cause, ..Instance::clone(&instance) });
            // With `on_node_loss: wait`, the planner would keep waiting for the instance.
            self.lose_instance(instance.id);
        }
    }
}

fn outcome(id: DeploymentId, outcome: DeploymentChange) -> Reply {
    Reply::Deployments(vec![DeploymentOutcome { id, outcome }])
}
