//! Collects the description of this host: capacity, runtimes and labels.

use std::thread::available_parallelism;
use std::time::Duration;

use futures::future::join_all;
use ring_types::network::NodeNetwork;
use ring_types::{Cpu, Memory, NodeCapacity, NodeInfo, RuntimeReport};
use sysinfo::{MemoryRefreshKind, RefreshKind, System};
use tokio::sync::watch;

use crate::config::AgentConfig;

/// Timeout of the probe of one runtime.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);

/// Collects the description of the host and probes its runtimes.
pub(crate) async fn gather(config: &AgentConfig) -> NodeInfo {
    NodeInfo {
        capacity: config.capacity.unwrap_or_else(capacity),
        runtimes: probe(config).await,
        labels: config.labels.clone(),
        agent_version: env!("CARGO_PKG_VERSION").to_owned(),
        platform: format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
        hostname: System::host_name().unwrap_or_default(),
        address: config.address.clone(),
        level: ring_state::SUPPORTED_VERSION,
        gpus: config.rules.gpus.ids().to_vec(),
        network: describe_network(config).await,
        disk_pressure: false,
    }
}

/// Probes the runtimes periodically and publishes changes.
pub(crate) async fn refresh_periodically(config: AgentConfig, info: watch::Sender<NodeInfo>) {
    loop {
        tokio::time::sleep(config.timing.probe_interval).await;
        let runtimes = probe(&config).await;
        let network = describe_network(&config).await;
        info.send_if_modified(|info| {
            let changed = info.runtimes != runtimes || info.network != network;
            info.network = network;
            for report in runtimes.iter().filter(|report| !info.runtimes.contains(report)) {
                tracing::info!(runtime = %report.kind, version = report.version, problem = report.problem, "runtime changed");
            }
            info.runtimes = runtimes;
            changed
        });
    }
}

/// Call it after [`probe`], which tells the drivers whether they can attach instances.
async fn describe_network(config: &AgentConfig) -> Option<Box<NodeNetwork>> {
    let mut network = config.network.as_ref()?.describe().await;
    network.runtimes.retain(|kind| config.runtimes.iter().any(|one| one.kind() == *kind && one.supports_cluster_network()));
    Some(Box::new(network))
}

async fn probe(config: &AgentConfig) -> Vec<RuntimeReport> {
    let probes = config.runtimes.iter().map(|runtime| async {
        let late = RuntimeReport { kind: runtime.kind(), version: String::new(), problem: Some("does not answer".into()) };
        config.rules.apply_to_report(tokio::time::timeout(PROBE_TIMEOUT, runtime.probe()).await.unwrap_or(late))
    });
    join_all(probes).await
}

/// Processors and memory that this process may use: those of the host, or the limits of its control group.
fn capacity() -> NodeCapacity {
    let what = RefreshKind::nothing().with_memory(MemoryRefreshKind::nothing().with_ram());
    let system = System::new_with_specifics(what);
    let limit = system.cgroup_limits().map_or(u64::MAX, |limits| limits.total_memory);
    let processors = available_parallelism().map_or(1, |n| n.get() as u64);
    NodeCapacity { cpu: Cpu(processors * 1000), memory: Memory(system.total_memory().min(limit)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_reports_its_capacity() {
        let capacity = capacity();
        assert!(capacity.cpu >= Cpu(1000));
        assert!(capacity.memory > Memory(64 * 1024 * 1024), "{:?}", capacity.memory);
    }
}
