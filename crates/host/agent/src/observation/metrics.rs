//! Collects the values of this node for one scrape. A slow source does not hide the values of the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use ring_proto::Wire as _;
use ring_proto::agent::v1::{self as wire, NodeMetrics, TunnelSummary, question};
use ring_runtime::{InstanceStats, Runtime, now};
use ring_types::network::TunnelStatus;
use ring_types::{InstanceId, Timestamp};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::context::Context;
use crate::instance::instances::Instances;
use crate::observation::stats::{self, Usage};

/// Longest time for one answer.
const DEADLINE: Duration = Duration::from_secs(2);
/// All control nodes share a measurement for this time.
const CACHE_TIME: Duration = Duration::from_secs(5);
/// An older measurement is not reported.
const MAX_AGE: Duration = Duration::from_mins(3);
/// Maximum number of concurrent measurements.
const MAX_CONCURRENT: usize = 16;

type Targets = BTreeMap<InstanceId, Arc<dyn Runtime>>;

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

/// The last measurement of each instance. The lock allows one refresh at a time.
#[derive(Default)]
pub(crate) struct StatsCache(Mutex<BTreeMap<InstanceId, Entry>>);

#[derive(Default)]
struct Entry {
    tried: Option<Instant>,
    measured: Option<(Instant, InstanceStats)>,
}

impl StatsCache {
    /// Measures until the deadline. The oldest attempts come first, so that a slow runtime still covers all instances.
    async fn read(&self, targets: &Targets, deadline: Instant) -> BTreeMap<String, wire::InstanceStats> {
        let mut entries = self.0.lock().await;
        entries.retain(|id, _| targets.contains_key(id));
        let mut due: Vec<_> = targets.keys().map(|id| (entries.get(id).and_then(|entry| entry.tried), *id)).collect();
        due.retain(|(tried, _)| tried.is_none_or(|at| at.elapsed() >= CACHE_TIME));
        due.sort_unstable();
        let (mut due, mut running) = (due.into_iter(), FuturesUnordered::new());
        // An attempt just before the deadline would lose its turn without a result.
        let last_start = deadline - DEADLINE / 2;
        loop {
            while running.len() < MAX_CONCURRENT && Instant::now() < last_start {
                let Some((_, id)) = due.next() else { break };
                entries.entry(id).or_default().tried = Some(Instant::now());
                running.push(measure(id, Arc::clone(&targets[&id])));
            }
            let Ok(Some((id, stats))) = timeout_at(deadline, running.next()).await else { break };
            entries.entry(id).or_default().measured = stats.map(|stats| (Instant::now(), stats));
        }
        let recent = |(id, entry): (&InstanceId, &Entry)| {
            let (_, stats) = entry.measured.filter(|(at, _)| at.elapsed() <= MAX_AGE)?;
            Some((id.to_string(), stats::to_wire(Usage { stats, cpu_millis: 0 })))
        };
        entries.iter().filter_map(recent).collect()
    }
}

async fn measure(id: InstanceId, runtime: Arc<dyn Runtime>) -> (InstanceId, Option<InstanceStats>) {
    (id, runtime.stats(id).await.ok())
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
