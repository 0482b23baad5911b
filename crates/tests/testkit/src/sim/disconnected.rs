//! Checks `stop_on_disconnect`: an instance counts as lost only after it has stopped.

use ring_runtime::Observed;
use ring_state::State;
use ring_types::{InstanceId, InstanceState, StopCause};

use super::run::Sim;

/// The time after the start of an agent in which it stops overdue instances.
const CATCH_UP_TIME: i64 = 2000;

impl Sim {
    /// Checks that a lost instance does not run, because it can be replaced from now on. A stopped agent, or one without its
    /// ledger or its engine, cannot stop instances.
    pub(super) fn check_marked_lost(&mut self, before: &State, after: &State, id: InstanceId) -> Result<(), String> {
        let (Some(old), Some(new)) = (before.instance(id), after.instance(id)) else { return Ok(()) };
        let spec = after.deployment(new.deployment).map(|deployment| &deployment.spec);
        if spec.is_none_or(|spec| spec.stop_on_disconnect.is_none()) || old.state == new.state {
            return Ok(());
        }
        self.summary.cut_off += u64::from(new.state == InstanceState::Exited && new.stop_cause == Some(StopCause::Disconnected));
        if new.state != InstanceState::Lost {
            return Ok(());
        }
        self.summary.given_up += 1;
        let able = |agent: &&super::agent::Agent| {
            let since = agent.up_since.max(agent.machine.repaired_at);
            agent.up && agent.machine.engine_answers() && self.now - since > CATCH_UP_TIME
        };
        let on = self.agents.iter().find(|agent| agent.node == new.node).filter(able);
        let runs = on.and_then(|agent| agent.runtime.get(&id)).is_some_and(|c| matches!(c.observed, Observed::Running { .. }));
        if runs && !self.hosts.disturbed.contains(&id) {
            return Err(format!("{id} is marked as lost while it still runs"));
        }
        Ok(())
    }
}
