//! Collects the values of this node for one scrape. A slow source does not hide the values of the others.

use ring_proto::Wire as _;
use ring_proto::agent::v1::{NodeMetrics, TunnelSummary, question};
use ring_runtime::now;
use ring_types::network::TunnelStatus;
use ring_types::{InstanceId, Timestamp};
use tokio::time::{Instant, timeout_at};

use super::stats_cache::{DEADLINE, Targets};
use crate::context::Context;
use crate::instance::instances::Instances;

pub(crate) async fn collect(context: &Context, instances: &Instances, request: &question::Metrics) -> NodeMetrics {
    let deadline = Instant::now() + DEADLINE;
    let tunnels = async {
        let network = context.network.as_ref().filter(|_| request.tunnels)?;
        Some(summary(&timeout_at(deadline, network.status(false)).await.ok()?.ok()?, now()))
    };
    let ingress = async {
        if !request.ingress {
            return None;
        }
        Some(timeout_at(deadline, context.ingress.status()).await.ok()?.ok()?.to_wire())
    };
    let targets = targets(instances, &request.instance_ids);
    let (instances, tunnels, ingress) = tokio::join!(context.stats_cache.read(&targets, deadline), tunnels, ingress);
    NodeMetrics { host: Some(context.host_usage.last(1)), instances, tunnels, ingress, disks: context.disks.to_wire() }
}

fn targets(instances: &Instances, ids: &[String]) -> Targets {
    ids.iter().filter_map(|id| id.parse::<InstanceId>().ok()).filter_map(|id| Some((id, instances.runtime_of(id)?))).collect()
}

fn summary(status: &TunnelStatus, now: Timestamp) -> TunnelSummary {
    TunnelSummary {
        up: !status.device.is_empty() && status.problem.is_none(),
        peers: status.peers.len() as u32,
        peers_down: status.peers.iter().filter(|peer| !peer.outbound).count() as u32,
        handshake_age_ms: status.peers.iter().filter_map(|peer| peer.last_handshake).min().map(|at| now.since(at).0),
    }
}

#[cfg(test)]
mod tests {
    use ring_types::network::PeerStatus;
    use ring_types::{Name, NodeId};

    use super::*;

    #[test]
    fn the_summary_has_silent_peers_and_the_oldest_handshake() {
        let peer = |outbound, handshake: Option<i64>| PeerStatus {
            node: NodeId(uuid::Uuid::nil()),
            name: Name::new("peer").unwrap(),
            port: 1,
            endpoint: None,
            last_handshake: handshake.map(Timestamp),
            outbound,
            inbound: outbound,
            large_packets: None,
            round_trip: None,
            received: 0,
            sent: 0,
        };
        let peers = vec![peer(true, Some(900)), peer(false, Some(300)), peer(false, None)];
        let status = TunnelStatus { device: "kernel".to_owned(), peers, ..TunnelStatus::default() };
        let expected = TunnelSummary { up: true, peers: 3, peers_down: 2, handshake_age_ms: Some(700) };
        assert_eq!(summary(&status, Timestamp(1000)), expected);
        assert_eq!(summary(&TunnelStatus::default(), Timestamp(1000)), TunnelSummary::default());
    }
}
