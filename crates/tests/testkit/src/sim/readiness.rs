//! Checks that no instance is ready while its process is dead for longer than its checks need.

use std::collections::BTreeMap;

use ring_runtime::Observed;
use ring_state::{Instance, State};
use ring_types::{InstanceId, Kind, NodeStatus};

use super::check::{Checked, ensure};
use super::run::Sim;

/// The time for the next probe or inspection and its report. It is shorter than the grace period, which also ends the readiness.
const WITHOUT_LOSSES: i64 = 6000;
/// The same while messages and proposals are lost or late.
const WITH_LOSSES: i64 = 40_000;

/// For each dead instance of a node that is still ready, the time since which the agent can report this.
pub(crate) type DeadSince = BTreeMap<InstanceId, i64>;

impl Sim {
    pub(crate) fn check_readiness(&mut self, node: usize) -> Checked {
        let (agent, state) = (&self.agents[node], self.control.tip());
        let is_heard = state.node(agent.node).is_some_and(|known| known.status == NodeStatus::Ready);
        let can_report = is_heard && agent.has_session() && self.control.leader.is_some();
        let runs = |id| agent.runtime.get(&id).is_some_and(|c| matches!(c.observed, Observed::Running { .. }));
        let dead = state.instances_on(agent.node).filter(|i| can_report && is_ready_worker(state, i) && !runs(i.id));
        let since: DeadSince = dead.map(|i| (i.id, agent.dead_since.get(&i.id).copied().unwrap_or(self.now))).collect();
        for (instance, since) in &since {
            let limit = if self.is_calm_since(*since) { WITHOUT_LOSSES } else { WITH_LOSSES };
            ensure(self.now - since <= limit, || {
                format!("{instance} is ready, but its process has been dead for {limit} ms\n{}", self.describe(*instance))
            })?;
        }
        self.agents[node].dead_since = since;
        Ok(())
    }
}

fn is_ready_worker(state: &State, instance: &Instance) -> bool {
    let deployment = state.deployment(instance.deployment);
    deployment.is_some_and(|deployment| deployment.spec.kind == Kind::Worker && state.serves(instance, deployment))
}
