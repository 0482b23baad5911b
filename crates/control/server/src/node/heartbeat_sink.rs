//! Passes the heartbeats of agents to the controllers.

use ring_controller::Heartbeats;
use ring_dispatcher::HeartbeatSink;
use ring_state::State;
use ring_types::ingress::{ClusterTraffic, TrafficReport};
use ring_types::{Cpu, Epoch, InstanceId, NodeId, Span};

/// Records heartbeats for the controllers of this control node.
pub(super) struct ControllerHeartbeats(pub(super) Heartbeats);

impl HeartbeatSink for ControllerHeartbeats {
    fn record(&self, node: NodeId, epoch: Epoch, age: Span) {
        self.0.record(node, epoch, age);
    }

    fn record_cpu(&self, node: NodeId, instance: InstanceId, cpu: Cpu, age: Span) {
        self.0.record_cpu(node, instance, cpu, age);
    }

    fn record_traffic(&self, node: NodeId, report: TrafficReport) {
        self.0.record_traffic(node, report);
    }

    fn cluster_traffic(&self, state: &State) -> ClusterTraffic {
        self.0.cluster_traffic(state)
    }
}
