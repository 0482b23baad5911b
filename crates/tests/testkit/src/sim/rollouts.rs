//! Checks rolling updates after each entry, with other code than the state machine and the planner.

use std::collections::BTreeSet;

use ring_state::{Deployment, Instance, RolloutPhase, RowKey, State, Strategy};
use ring_types::{Goal, InstanceState, Name, StopCause, UpdateParallelism};

use super::placement::has_completed;
use super::releases::{is_side_by_side, is_withdrawn};
use super::run::Sim;

type Checked = Result<(), String>;

impl Sim {
    pub(crate) fn check_rollouts(&mut self, before: &State, after: &State, keys: &[RowKey], planned: bool) -> Checked {
        let mut touched: BTreeSet<(Name, Name)> = BTreeSet::new();
        let mut grown: BTreeSet<(Name, Name)> = BTreeSet::new();
        for key in keys {
            match key {
                RowKey::Deployment(id) => {
                    let (old, new) = (before.deployment(*id), after.deployment(*id));
                    touched.extend(new.map(|d| named(d)));
                    self.check_phase(old.map(|d| &**d), new.map(|d| &**d))?;
                    if let (true, Some(old), Some(new)) = (planned, old, new) {
                        completed(after, old, new)?;
                    }
                }
                RowKey::Instance(id) => {
                    let (old, new) = (before.instance(*id), after.instance(*id));
                    let deployment = new.and_then(|i| after.deployment(i.deployment));
                    if old.is_none() {
                        grown.extend(deployment.map(|d| named(d)));
                    }
                    if let (Some(old), Some(new), Some(deployment)) = (old, new, deployment) {
                        check_stopped(before, after, deployment, (old, new))?;
                    }
                }
                _ => {}
            }
        }
        touched.iter().try_for_each(|name| check_one_active(after, name))?;
        grown.iter().try_for_each(|name| check_instance_count(before, after, name))
    }

    /// Checks that a rollout ends only once.
    fn check_phase(&mut self, old: Option<&Deployment>, new: Option<&Deployment>) -> Checked {
        let phase = |d: Option<&Deployment>| d.and_then(|d| d.rollout).map(|rollout| rollout.phase);
        match (phase(old), phase(new)) {
            (Some(RolloutPhase::Progressing), Some(RolloutPhase::Completed)) => self.summary.updated += 1,
            (Some(RolloutPhase::Progressing), Some(RolloutPhase::Failed)) => self.summary.update_failed += 1,
            (Some(old), Some(new)) if old != new => return Err(format!("an update changes from {old:?} to {new:?}")),
            _ => {}
        }
        Ok(())
    }
}

/// Checks that a completed rollout has enough ready instances, unless a user deleted the old version.
fn completed(after: &State, old: &Deployment, new: &Deployment) -> Checked {
    let phase = |d: &Deployment| d.rollout.map(|rollout| rollout.phase);
    if phase(old) != Some(RolloutPhase::Progressing) || phase(new) != Some(RolloutPhase::Completed) {
        return Ok(());
    }
    let (serve, wanted) = (
        after.instances_of(new.id).filter(|i| i.serves(&new.spec) || has_completed(i, &new.spec)).count(),
        super::scaling::expected_replicas(new),
    );
    // A node that accepts no version of `replicas: all` does not delay the update.
    let unplaced = old.placement_failure.as_ref().filter(|_| new.spec.every_node).map_or(0, |failure| failure.missing);
    if serve >= wanted.saturating_sub(unplaced) as usize {
        Ok(())
    } else {
        Err(format!("an update is completed with {serve} of {wanted} ready"))
    }
}

fn named(deployment: &Deployment) -> (Name, Name) {
    (deployment.spec.namespace.clone(), deployment.spec.name.clone())
}

fn all<'s>(state: &'s State, name: &(Name, Name)) -> impl Iterator<Item = &'s Deployment> {
    state.deployments_named(&name.0, &name.1).map(|d| &**d)
}

fn failed(deployment: &Deployment) -> bool {
    deployment.rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Failed)
}

/// Checks that a name has one active deployment and at most one new version.
fn check_one_active(state: &State, name: &(Name, Name)) -> Checked {
    let active: Vec<_> = all(state, name).filter(|d| !d.deleting && !failed(d)).collect();
    let rolling = active.iter().filter(|d| d.rollout.is_some_and(|rollout| rollout.phase == RolloutPhase::Progressing));
    let rolling: Vec<_> = rolling.collect();
    let orphan = rolling.iter().find(|child| active.iter().all(|d| Some(d.id) != child.parent));
    if active.len() <= 1 + rolling.len() && rolling.len() <= 1 && orphan.is_none() {
        return Ok(());
    }
    Err(format!("wrong active deployments of {name:?}: {active:#?}"))
}

/// Returns the number of slots that an update to this version may replace at the same time.
fn parallelism(deployment: &Deployment) -> u32 {
    match deployment.spec.update.map(|update| update.parallelism) {
        None => 1,
        Some(UpdateParallelism::Count(count)) => count,
        Some(UpdateParallelism::Percent(percent)) => {
            let hundredths = percent * super::scaling::expected_replicas(deployment);
            (1..=hundredths).find(|slots| slots * 100 >= hundredths).unwrap_or(1)
        }
    }
}

/// Checks that a rolling update has at most `parallelism` additional instances. An entry can end the update after it created an
/// instance, so the earlier state counts too.
fn check_instance_count(before: &State, state: &State, name: &(Name, Name)) -> Checked {
    check_exclusive(state, name)?;
    let one_by_one = |d: &Deployment| {
        !d.spec.every_node && d.rollout.is_some_and(|r| r.phase != RolloutPhase::Completed && r.strategy != Strategy::AtOnce)
    };
    // The checks of releases limit the instances of a canary.
    if !all(state, name).any(one_by_one) || all(before, name).chain(all(state, name)).any(is_side_by_side) {
        return Ok(());
    }
    let wanted =
        |state| all(state, name).filter(|d| !d.deleting && !failed(d)).map(super::scaling::expected_replicas).max().unwrap_or(0);
    let wanted = wanted(before).max(wanted(state));
    let additional = |state: &State| state.deployment_named(&name.0, &name.1).map_or(1, |current| parallelism(current));
    let additional = additional(before).max(additional(state));
    let count = |state| -> usize { all(state, name).map(|d| state.instances_of(d.id).filter(|i| may_start(i)).count()).sum() };
    // Instances of a deleted larger version may still be stopping. So only an entry that adds an instance can be wrong.
    let (earlier, count) = (count(before), count(state));
    if count <= earlier.max((wanted + additional) as usize) {
        Ok(())
    } else {
        Err(format!("{count} instances of {name:?} may run, {wanted} and {additional} more expected"))
    }
}

/// Returns true if the instance runs or can start without a release.
fn may_start(instance: &Instance) -> bool {
    let live = instance.state.is_live() && (instance.state > InstanceState::Assigned || instance.goal == Goal::Run);
    live && !instance.hold && !instance.process_ended
}

/// Checks that two versions never run at the same time if one replaces the other at once.
fn check_exclusive(state: &State, name: &(Name, Name)) -> Checked {
    for new in all(state, name).filter(|d| d.has_strategy(Strategy::AtOnce)) {
        let Some(old) = new.parent.and_then(|id| state.deployment(id)) else { continue };
        let begin = |d: &Deployment| state.instances_of(d.id).any(|i| may_start(i));
        if begin(new) && begin(old) {
            return Err(format!("{} may run beside {}, which it replaces at once", new.id, old.id));
        }
    }
    Ok(())
}

/// Checks an update that replaces all instances at once. The old version must stop only when the new one is prepared.
fn check_prepared(before: &State, after: &State, child: &Deployment) -> Checked {
    let prepared = |state: &State| state.instances_of(child.id).filter(|i| i.state.is_live() && (i.prepared || !i.hold)).count();
    let wanted = super::scaling::expected_replicas(child) as usize;
    let begun = after.instances_of(child.id).any(|i| !i.hold);
    if begun || prepared(before) >= wanted || prepared(after) >= wanted {
        return Ok(());
    }
    Err(format!("the old version was stopped too early: {} has {} of {wanted} prepared instances", child.id, prepared(after)))
}

/// Checks that enough instances stay ready when an update stops a ready one. Instances that end in the same entry for another
/// reason, such as the deadline of a drain, count as ready.
fn check_stopped(before: &State, after: &State, deployment: &Deployment, (old, new): (&Instance, &Instance)) -> Checked {
    let told = old.goal == Goal::Run && new.goal > Goal::Run && new.stop_cause == Some(StopCause::Superseded);
    let Some(was) = before.deployment(deployment.id) else { return Ok(()) };
    let going = deployment.deleting && !failed(deployment);
    if !told || !before.serves(old, was) || going || deployment.is_replaced_run() || is_withdrawn(deployment) {
        return Ok(());
    }
    // The instance of one node replaces none of another node.
    if deployment.spec.every_node && failed(deployment) {
        return Ok(());
    }
    let name = named(deployment);
    let parent = if deployment.deleting || failed(deployment) {
        deployment.parent.and_then(|id| after.deployment(id)).filter(|p| !p.deleting && !p.status.is_final())
    } else {
        after.deployment(deployment.id)
    };
    // Without capacity for both versions, one instance has to stop first. The same entry may record the new capacity.
    let had_room = |p: &Deployment| before.deployment(p.id).is_none_or(|p| p.placement_failure.is_none());
    let Some(parent) = parent.filter(|p| p.placement_failure.is_none() && had_room(p)) else { return Ok(()) };
    // A slot that the old version lacks has other data, so its instance replaces none of the old ones.
    let is_extra_slot = after.has_slot_data(deployment) && old.slot >= super::scaling::expected_replicas(parent);
    if (deployment.has_strategy(Strategy::AtOnce) || is_extra_slot) && (deployment.deleting || failed(deployment)) {
        return Ok(());
    }
    let child = all(after, &name).find(|d| d.parent == Some(parent.id) && d.is_rolling_out());
    if let Some(child) = child.filter(|child| child.has_strategy(Strategy::AtOnce)) {
        let prepared = check_prepared(before, after, child);
        // Ready instances of an earlier update stop for the old version too.
        if prepared.is_ok() || deployment.id == parent.id {
            return prepared;
        }
    }
    let wanted = super::scaling::expected_replicas;
    let least = child.map_or(wanted(parent), |child| wanted(child).min(wanted(parent)));
    // Two versions must not run in a slot together, so the slots that are being replaced are down.
    let stops_first = all(after, &name)
        .any(|d| d.rollout.is_some_and(|r| r.strategy == Strategy::BySlot && r.phase != RolloutPhase::Completed));
    let least = least.saturating_sub(all(after, &name).map(parallelism).max().filter(|_| stops_first).unwrap_or(0));
    let ended = |i: &Instance, d: &Deployment| {
        let served = before.instance(i.id).is_some_and(|i| before.serves(i, d));
        served && i.goal > Goal::Run && !matches!(i.stop_cause, Some(StopCause::Superseded | StopCause::MakesRoom))
    };
    let left = |d: &Deployment| {
        after.instances_of(d.id).filter(|i| after.serves(i, d) || ended(i, d) || has_completed(i, &d.spec)).count()
    };
    let serving: usize = all(after, &name).map(left).sum();
    if serving >= least as usize {
        return Ok(());
    }
    Err(format!("{} of {name:?} was stopped too early, {serving} of {least} are ready", new.id))
}
