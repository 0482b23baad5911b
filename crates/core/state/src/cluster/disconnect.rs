//! Instances that an agent stops when its host loses contact, and the time at which they have certainly stopped.

use ring_types::{InstanceState, Span, Timestamp};

use crate::{Instance, Node, State};

/// Time between the required stop of an instance and the start of its replacement.
///
/// It covers a control node that lost its leader and still answers agents (4.5 s). It also covers the check interval of an agent
/// (1 s), slow stops and clocks with different rates.
const STOP_MARGIN: Span = Span::seconds(15);
/// Each additional group of this many nodes adds a second between two heartbeats.
const NODES_PER_PAUSE_SECOND: usize = 500;
/// After a longer pause, the keepalive messages of the connection would replace the omitted heartbeats.
const MAX_PAUSE_SECONDS: usize = 3;

impl Node {
    /// Time of the last heartbeat of an unreachable or lost node. None while the node is reachable.
    pub fn unreachable_since(&self) -> Option<Timestamp> {
        let is_unreachable = self.status.is_down();
        is_unreachable.then(|| self.silent_since.unwrap_or(self.status_since))
    }
}

impl State {
    /// The time that agents may add between two heartbeats. The leader adds it to their leases.
    pub fn heartbeat_pause(&self) -> Span {
        let seconds = (self.node_count().saturating_sub(1) / NODES_PER_PAUSE_SECOND).min(MAX_PAUSE_SECONDS);
        Span::seconds(seconds as u64)
    }

    /// When the agent of a lost node has certainly stopped an instance because of its `stop_on_disconnect`.
    ///
    /// None if the instance has no such limit or was never claimed. Also None if the node was removed, since the operator thereby
    /// confirms that nothing runs there. The time counts from `not_before` at the earliest, because an earlier leader had another
    /// clock.
    pub fn stopped_at(&self, instance: &Instance, not_before: Timestamp) -> Option<Timestamp> {
        let spec = &self.deployment(instance.deployment)?.spec;
        let limit = spec.stop_on_disconnect.filter(|_| instance.state != InstanceState::Assigned)?;
        let unreachable_since = self.node(instance.node)?.unreachable_since()?;
        Some(unreachable_since.max(not_before) + limit + spec.stop_grace + STOP_MARGIN)
    }
}
