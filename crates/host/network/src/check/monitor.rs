//! Repeats the tests inside the cluster network, and records the faults of this host that last.
//!
//! Each change of the result is a log entry. So the texts contain no errors of single attempts.

use std::sync::Arc;
use std::time::Duration;

use ring_types::network::{NetworkFault, NodeNetwork, node_address};
use tokio::time::{MissedTickBehavior, interval};

use super::firewall::{self, Blocked};
use super::{Checker, Findings, Scene};
use crate::filter::{CheckCounts, lost_checks};
use crate::lock;
use crate::routes::remote_peers;

const PERIOD: Duration = Duration::from_secs(5);
/// Each node tests its successors in the order of the blocks. So each node also receives tests in each period.
const SUCCESSORS: usize = 2;
/// The tunnel tries several endpoints of a peer in this number of seconds.
const SILENT_ROUNDS: u32 = 20;

/// A fault begins with two failures in three rounds, and ends after two rounds without one. A restart of an engine or a reload of
/// a firewall fails at most one round.
#[derive(Default)]
struct Debounce {
    /// One bit for each round, the newest in the lowest bit.
    history: u8,
    active: bool,
}

impl Debounce {
    fn record(&mut self, failed: bool) -> bool {
        self.history = (self.history << 1) | u8::from(failed);
        self.active = if self.active { self.history & 0b11 != 0 } else { failed && self.history & 0b110 != 0 };
        self.active
    }
}

#[derive(Default)]
struct Monitor {
    counts: Option<CheckCounts>,
    firewall: Debounce,
    firewall_fault: Option<NetworkFault>,
    engines: Debounce,
    engine_faults: Vec<NetworkFault>,
}

impl Checker {
    pub(crate) async fn monitor(self: Arc<Self>) {
        let (mut monitor, mut rounds) = (Monitor::default(), interval(PERIOD));
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            let findings = match self.scene().await {
                Ok(scene) => monitor.round(&self, &scene).await,
                Err(_) => Findings::default(),
            };
            let previous = std::mem::replace(&mut *lock(&self.findings), findings.clone());
            for fault in findings.faults.iter().filter(|fault| !previous.faults.contains(fault)) {
                tracing::warn!("{}; {}", fault.cause, fault.remedy);
            }
        }
    }
}

impl Monitor {
    async fn round(&mut self, checker: &Checker, scene: &Scene) -> Findings {
        let mut peers: Vec<_> = remote_peers(&scene.view).filter(|peer| !scene.listeners_of(peer).is_empty()).collect();
        peers.sort_by_key(|peer| (peer.block < scene.local.block, peer.block));
        peers.truncate(SUCCESSORS);
        // A failed connection does not tell which host has blocked it, but the counters do.
        let (dns_errors, _) = tokio::join!(scene.dns_errors(), scene.connect_to(&peers));
        // A single container can have a packet filter of its own.
        let is_silent = dns_errors.len() == scene.sources.len() && (scene.sources.len() > 1 || scene.containers == 0);
        let failed = self.has_lost_packets().await || is_silent;
        if !self.firewall.record(failed) {
            self.firewall_fault = None;
        } else if failed {
            let effect = "connections or DNS queries in the cluster network fail";
            self.firewall_fault = Some(firewall::explain(scene.local, scene.port, Blocked::Cluster, effect).await);
        }
        if let Ok(faults) = checker.engines.faults(&checker.netlink).await.map(Option::unwrap_or_default) {
            if !self.engines.record(!faults.is_empty()) {
                self.engine_faults.clear();
            } else if !faults.is_empty() {
                self.engine_faults = faults;
            }
        }
        let silent =
            remote_peers(&scene.view).filter(|peer| scene.probes.state(node_address(peer.block)).missed >= SILENT_ROUNDS);
        Findings {
            faults: self.firewall_fault.iter().chain(&self.engine_faults).cloned().collect(),
            silent_peers: silent.map(|peer| peer.node).take(NodeNetwork::MAX_SILENT_PEERS).collect(),
        }
    }

    async fn has_lost_packets(&mut self) -> bool {
        let Some(now) = lost_checks().await else { return false };
        // The counters of a new table start at zero.
        let before = self.counts.filter(|before| before.entered <= now.entered).map_or(now.lost, |before| before.lost);
        self.counts = Some(CheckCounts { lost: now.lost.max(before), ..now });
        now.lost > before
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_round_neither_begins_nor_ends_a_fault() {
        let mut debounce = Debounce::default();
        let states: String = "x..x.x.x..x".chars().map(|round| if debounce.record(round == 'x') { 'F' } else { '-' }).collect();
        assert_eq!(states, "-----FFFF--");
    }
}
