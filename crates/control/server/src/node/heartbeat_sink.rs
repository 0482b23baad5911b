//! Passes the heartbeats of agents to the controllers.

use ring_controller::Heartbeats;
use ring_dispatcher::HeartbeatSink;
use ring_state::State;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{Cpu, Epoch, InstanceId, MemberId, NodeId, Timestamp};

/// Records heartbeats for the controllers of this control node.
pub(super) struct ControllerHeartbeats(pub(super) Heartbeats);

impl HeartbeatSink for ControllerHeartbeats {
    fn record(&self, node: NodeId, epoch: Epoch, via: MemberId, at: Timestamp) {
        self.0.record(node, epoch, via, at);
    }

    fn record_cpu(&self, node: NodeId, instance: InstanceId, cpu: Cpu, at: Timestamp) {
        self.0.record_cpu(node, instance, cpu, at);
    }

    fn record_traffic(&self, node: NodeId, report: TrafficReport) {
        self.0.record_traffic(node, report);
    }

    fn cluster_traffic(&self, state: &State) -> ClusterTraffic {
        self.0.cluster_traffic(state)
    }
}
