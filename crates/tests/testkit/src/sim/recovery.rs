//! Checks that all slots of workers restart within their own backoff.

use std::collections::BTreeMap;

use ring_state::{Instance, State};
use ring_types::{DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceState, Kind};

use super::run::Sim;

/// The time from the end of a process to its record in the state. The agent may have to check the process and repeat the report.
const REPORT_DELAY: i64 = 10_000;
const STEP: i64 = 250;

/// A slot whose process was killed.
type Slot = (DeploymentId, u32);

impl Sim {
    /// Kills the processes of all workers at the same time and checks that each slot restarts within its backoff.
    pub(crate) fn check_slot_recovery(&mut self) -> Result<(), String> {
        let state = self.control.tip().clone();
        let slots: BTreeMap<Slot, (u32, i64)> = state.instances().filter_map(|i| self.due(&state, i)).collect();
        self.record_event(|| format!("kill all processes of workers: {slots:?}"));
        let workers = |agent: &super::agent::Agent| {
            let containers = agent.runtime.iter().filter(|(_, container)| container.kind == Kind::Worker);
            containers.map(|(id, _)| *id).collect::<Vec<_>>()
        };
        for node in 0..self.agents.len() {
            for instance in workers(&self.agents[node]) {
                self.end_process(node, instance, ExitOutcome::Signal { signal: 9, oom_killed: false });
            }
        }
        let last = slots.values().map(|(_, due)| *due).max().unwrap_or(self.now);
        while self.now < last {
            let next = self.now + STEP;
            self.advance(next)?;
            let tip = self.control.tip();
            let late = slots.iter().find(|(slot, (attempt, due))| *due <= self.now && !has_recovered(tip, **slot, *attempt));
            if let Some(((deployment, slot), (_, due))) = late {
                return Err(format!(
                    "slot {slot} of {deployment} did not restart before {due}: {:?}",
                    tip.deployment(*deployment)
                ));
            }
        }
        Ok(())
    }

    /// Returns the deadline for the next instance of a slot.
    fn due(&self, state: &State, instance: &Instance) -> Option<(Slot, (u32, i64))> {
        let deployment = state.deployment(instance.deployment)?;
        let stands = deployment.spec.kind == Kind::Worker
            && deployment.status == DeploymentStatus::Running
            && !deployment.has_failed_rollout();
        let policy = deployment.spec.restart;
        let comes_back =
            stands && instance.restarts < policy.max && instance.slot < super::scaling::expected_replicas(deployment);
        let runs = instance.goal == Goal::Run && instance.state == InstanceState::Running;
        let due = self.now + policy.pause(instance.restarts + 1).0 as i64 + REPORT_DELAY;
        (runs && comes_back).then_some(((instance.deployment, instance.slot), (instance.attempt, due)))
    }
}

/// Returns true if the slot has a new instance. None is needed if a client has just deleted, replaced or scaled down the
/// deployment.
fn has_recovered(state: &State, (deployment, slot): Slot, attempt: u32) -> bool {
    let current = state.deployment(deployment).filter(|d| !d.deleting && state.child_of(d).is_none());
    let stands = current.is_some_and(|d| slot < super::scaling::expected_replicas(d));
    !stands || state.instances_of(deployment).any(|instance| instance.slot == slot && instance.attempt > attempt)
}
