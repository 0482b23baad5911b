//! Collects the description of this host: capacity, runtimes and labels.

use std::thread::available_parallelism;

use ring_types::network::NodeNetwork;
use ring_types::{Cpu, Memory, NodeCapacity, NodeInfo, RuntimeReport};
use sysinfo::{MemoryRefreshKind, RefreshKind, System};
use tokio::sync::watch;

use crate::config::AgentConfig;

/// Collects the description of the host, with the latest reports of its runtimes.
pub(crate) async fn gather(config: &AgentConfig, reports: &mut watch::Receiver<Vec<RuntimeReport>>) -> NodeInfo {
    let runtimes = reports.borrow_and_update().clone();
    NodeInfo {
        capacity: config.capacity.unwrap_or_else(capacity),
        runtimes: runtimes.clone(),
        labels: config.labels.clone(),
        agent_version: env!("CARGO_PKG_VERSION").to_owned(),
        platform: format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
        hostname: System::host_name().unwrap_or_default(),
        address: config.address.clone(),
        format: ring_types::DataFormat::CURRENT,
        gpus: config.rules.gpus.ids().to_vec(),
        network: describe_network(config, &runtimes).await,
        disk_pressure: false,
        max_instances: config.max_instances,
    }
}

/// Publishes each change of the runtimes, and checks the network and the address periodically.
pub(crate) async fn refresh_periodically(
    config: AgentConfig,
    mut reports: watch::Receiver<Vec<RuntimeReport>>,
    info: watch::Sender<NodeInfo>,
) {
    loop {
        tokio::select! {
            Ok(()) = reports.changed() => {}
            () = tokio::time::sleep(config.timing.probe_interval) => {}
        }
        let runtimes = reports.borrow_and_update().clone();
        let network = describe_network(&config, &runtimes).await;
        let connector = std::sync::Arc::clone(&config.connector);
        let address = tokio::task::spawn_blocking(move || connector.current_address()).await.ok().flatten();
        info.send_if_modified(|info| {
            let address = address.filter(|address| *address != info.address);
            let changed = info.runtimes != runtimes || info.network != network || address.is_some();
            if let Some(address) = address {
                tracing::info!(before = info.address, now = address, "the address of this host has changed");
                info.address = address;
            }
            info.network = network;
            for report in runtimes.iter().filter(|report| !info.runtimes.contains(report)) {
                tracing::info!(runtime = %report.kind, version = report.version, problem = report.problem, "runtime changed");
            }
            info.runtimes = runtimes;
            changed
        });
    }
}

/// A driver knows from its probe whether it can attach instances, so only runtimes with a report count.
async fn describe_network(config: &AgentConfig, reports: &[RuntimeReport]) -> Option<Box<NodeNetwork>> {
    let mut network = config.network.as_ref()?.describe().await;
    network.runtimes.retain(|kind| reports.iter().any(|report| report.kind == *kind));
    network.runtimes.retain(|kind| config.runtimes.iter().any(|one| one.kind() == *kind && one.supports_cluster_network()));
    Some(Box::new(network))
}

/// Processors and memory that this process may use: those of the host, or the limits of its control group.
fn capacity() -> NodeCapacity {
    let what = RefreshKind::nothing().with_memory(MemoryRefreshKind::nothing().with_ram());
    let memory = System::new_with_specifics(what).map_or(0, |system| {
        let limit = system.cgroup_limits().map_or(u64::MAX, |limits| limits.total_memory);
        system.total_memory().min(limit)
    });
    let processors = available_parallelism().map_or(1, |n| n.get() as u64);
    NodeCapacity { cpu: Cpu(processors * 1000), memory: Memory(memory) }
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
