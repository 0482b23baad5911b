//! Simulates the background tasks of an instance: its health checks, and the watch of its process. Neither needs the engine.

use ring_agent::{Desired, Phase};
use ring_runtime::Observed;
use ring_types::{FailingCheck, Goal, Health, InstanceId, InstanceState};

use super::super::clients::NEVER_READY_IMAGE;
use super::super::run::{Mutation, Sim};
use super::Defect;

/// The time until an instance passes its readiness checks.
const READY_AFTER: i64 = 1500;

impl Sim {
    /// Probes an instance if this is due.
    pub(super) fn probe(&mut self, node: usize, instance: InstanceId) {
        let is_blind = self.mutated(Mutation::WatchOnlyWithEngine) && !self.agents[node].machine.engine_answers();
        let agent = &mut self.agents[node];
        let Some(known) = agent.known.get_mut(&instance).filter(|known| known.probe_at <= self.now && !is_blind) else { return };
        let Some(record) = agent.ledger.get(&instance).filter(|record| record.phase == Phase::Started) else { return };
        known.probe_at = self.now + self.rng.range(300, 1500) as i64;
        let runs = agent.runtime.get(&instance).is_some_and(|c| matches!(c.observed, Observed::Running { .. }));
        if !runs && agent.machine.engine_answers() && agent.machine.defect != Some(Defect::DiskFull) {
            // A working engine reports the end before a check has reached its threshold.
            known.observed = None;
            return;
        }
        if !runs && record.process.is_some() && !known.volatile.process_ended {
            (known.volatile.process_ended, known.observed) = (true, None);
        }
        if let Desired::Assigned(assignment) = &known.desired
            && assignment.goal == Goal::Run
            && !assignment.spec.health_checks.is_empty()
        {
            let (spec, age) = (&assignment.spec, record.started_at.map_or(0, |started_at| self.now - started_at.0));
            let fails = !runs || (self.chaos && self.rng.chance(3));
            let check = self.rng.range(0, spec.health_checks.len() as u64) as u32;
            let failing: Vec<_> = fails.then(|| FailingCheck { check, message: "refused".to_owned() }).into_iter().collect();
            let old = age >= READY_AFTER && spec.image != NEVER_READY_IMAGE;
            known.volatile.health =
                Some(Health { ready: (old || !spec.is_gated()) && !fails, failing, unproven: None, is_primary: false });
        }
        // A real session keeps reports in order. Here an older one can win, so the agent repeats the news that the cluster lacks.
        let recorded = self.control.tip().instance(instance).filter(|recorded| recorded.state == InstanceState::Running);
        if let Some(recorded) = recorded.filter(|_| !agent.reports.contains_key(&instance)) {
            known.volatile.queued_health.take_if(|queued| recorded.health.as_deref() != Some(queued));
            known.volatile.queued_end &= recorded.process_ended;
        }
    }
}
