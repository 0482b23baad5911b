//! Checks that drains and rebalances do not reduce the number of ready instances before the deadline of the drain.

use ring_state::{RowKey, State};
use ring_types::{Goal, InstanceId, StopCause};

use super::run::Sim;

impl Sim {
    /// Checks that a ready instance leaves its node only if enough others are ready.
    pub(crate) fn check_drain(&mut self, before: &State, after: &State, keys: &[RowKey], id: InstanceId) -> Result<(), String> {
        let told = |cause: StopCause| {
            move |id: InstanceId| {
                let now = after.instance(id).is_some_and(|i| i.goal > Goal::Run && i.stop_cause == Some(cause));
                now && before.instance(id).is_some_and(|i| i.goal == Goal::Run)
            }
        };
        let moved = told(StopCause::Rebalanced);
        let leaves = |id: InstanceId| told(StopCause::Drained)(id) || moved(id);
        if !leaves(id) {
            return Ok(());
        }
        let count = if moved(id) { &mut self.summary.moved } else { &mut self.summary.drained };
        *count += 1;
        let (Some(old), Some(deployment)) =
            (before.instance(id), before.instance(id).and_then(|old| after.deployment(old.deployment)))
        else {
            return Ok(());
        };
        let due =
            !moved(id) && after.node(old.node).and_then(|node| node.drain).is_none_or(|drain| drain.deadline <= after.clock());
        // An instance on a lost node does not count as ready. A worker that must run alone stops before its replacement starts.
        if due || !before.serves(old, deployment) || !after.may_surge(deployment) {
            return Ok(());
        }
        // Another action of the same plan may have stopped instances for another reason.
        let changed = keys.iter().filter_map(|key| if let RowKey::Instance(id) = key { Some(*id) } else { None });
        let otherwise = changed.filter(|id| {
            let goal = |state: &State| state.instance(*id).map(|i| (i.deployment, i.goal));
            goal(before) == Some((deployment.id, Goal::Run)) && goal(after) != goal(before) && !leaves(*id)
        });
        let serving = after.serving_count(deployment) + otherwise.count() as u32;
        if serving >= deployment.desired_replicas() {
            return Ok(());
        }
        Err(format!("{id} left its node, but only {} of {} instances are ready", serving, deployment.desired_replicas()))
    }
}
