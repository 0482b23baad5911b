//! Simulates instances on hold. The agent prepares them, reports this and waits for the release.

use ring_agent::{Phase, Step};
use ring_state::InstanceReport;
use ring_types::{InstanceId, InstanceState};

use super::super::run::{Mutation, Sim};

impl Sim {
    /// Returns true if this step would start an instance on hold. The agent then reports once that the instance is prepared.
    pub(super) fn keeps_on_hold(&mut self, node: usize, instance: InstanceId, step: &Step) -> bool {
        let starts =
            matches!(step, Step::Write(record, _) if record.phase == Phase::Starting) && !self.mutated(Mutation::IgnoreHold);
        let agent = &mut self.agents[node];
        let Some(known) = agent.known.get_mut(&instance).filter(|known| known.hold && starts) else { return false };
        if !std::mem::replace(&mut known.reported_prepared, true) {
            let volumes = known.volatile.volumes.clone().unwrap_or_default();
            let report = InstanceReport { prepared: true, volumes, ..InstanceReport::new(instance, InstanceState::Preparing) };
            agent.reports.insert(instance, report);
            agent.sent_at = 0;
        }
        true
    }
}
