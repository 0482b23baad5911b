//! Commands for one slot of a worker.

use std::sync::Arc;

use ring_types::{DeploymentId, Kind};

use super::stop::outcome;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{Deployment, DeploymentChange, EventKind, EventLevel, RefusalReason, State};

impl State {
    /// The slots that a user has stopped, without those that the worker no longer has.
    pub fn stopped_slots<'a>(&'a self, worker: &'a Deployment) -> impl Iterator<Item = u32> {
        worker.stopped_slots.iter().copied().filter(|slot| self.wants_slot(worker, *slot))
    }
}

impl Tx<'_> {
    pub(super) fn stop_slot(&mut self, id: DeploymentId, slot: u32) -> CommandResult {
        let worker = self.owner_of_slot(id, slot)?;
        let deployment = name_of(&worker.spec);
        if worker.is_rolling_out() {
            return Err(reason!(StopDuringUpdate, deployment));
        }
        if worker.stopped || worker.stopped_slots.contains(&slot) {
            return Ok(outcome(id, DeploymentChange::Unchanged));
        }
        let stopped: Vec<u32> = self.state.stopped_slots(&worker).chain([slot]).collect();
        if stopped.len() >= self.state.wanted_slots(&worker).len() {
            return Err(reason!(LastSlot, deployment, slot));
        }
        self.set_stopped_slots(id, stopped);
        self.event(id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, format!("stop of slot {slot} requested"));
        Ok(outcome(id, DeploymentChange::Scaled))
    }

    pub(super) fn restart_slot(&mut self, id: DeploymentId, slot: u32) -> CommandResult {
        let worker = self.owner_of_slot(id, slot)?;
        if worker.is_rolling_out() {
            return Err(reason!(RestartDuringUpdate, deployment = name_of(&worker.spec)));
        }
        self.start(id, false, (Some(slot), &[], &[]))?;
        self.clear_slot(&worker, slot);
        self.reopen_verdict(id);
        let message = format!("restart of slot {slot} requested");
        self.event(id, EventLevel::Info, EventKind::RestartRequested, EventSubject::NONE, message);
        Ok(outcome(id, DeploymentChange::Scaled))
    }

    pub(super) fn owner_of_slot(&self, id: DeploymentId, slot: u32) -> Result<Arc<Deployment>, RefusalReason> {
        let worker = self.current_version(id)?;
        if worker.spec.kind != Kind::Worker || !self.state.wants_slot(&worker, slot) {
            return Err(reason!(NoSuchSlot, deployment = name_of(&worker.spec), slot));
        }
        Ok(worker)
    }

    /// Starts one stopped slot, or all. If the whole worker was stopped, its other slots stay so. Returns whether that is a change.
    pub(super) fn resume_slots(&mut self, before: &Deployment, only: Option<u32>) -> bool {
        let mut stopped = if before.stopped { self.state.wanted_slots(before) } else { before.stopped_slots.clone() };
        stopped.retain(|slot| only.is_some_and(|only| only != *slot));
        self.set_stopped_slots(before.id, stopped)
    }

    fn set_stopped_slots(&mut self, id: DeploymentId, mut slots: Vec<u32>) -> bool {
        slots.sort_unstable();
        let Some(worker) = self.state.deployment(id).filter(|worker| worker.stopped_slots != slots).cloned() else {
            return false;
        };
        self.edit_deployment(&worker, |d| d.stopped_slots = slots);
        self.reopen_verdict(id);
        true
    }

    /// Whether an empty start names a stopped member, which gives up its volumes to copy the data of the others again.
    pub(super) fn empties_member(&self, worker: &Deployment, slot: Option<u32>) -> Result<bool, RefusalReason> {
        let is_stopped_member = |slot: &u32| worker.stopped_slots.contains(slot) && worker.spec.has_replica_volumes();
        let Some(slot) = slot.filter(is_stopped_member) else { return Ok(false) };
        let deployment = name_of(&worker.spec);
        if self.state.instances_of_slot(worker.id, slot).any(|instance| instance.state.is_live()) {
            return Err(reason!(SlotStillRuns, deployment, slot));
        }
        if !self.state.wanted_slots(worker).into_iter().any(|other| self.state.is_served(worker, other)) {
            return Err(reason!(NoOtherMember, deployment, slot));
        }
        Ok(true)
    }
}
