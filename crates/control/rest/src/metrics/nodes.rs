//! Metrics of nodes and their tunnels.

use std::collections::BTreeMap;

use ring_proto::agent::v1::{Disk, HostUsage, TunnelSummary};
use ring_state::{Node, State};
use ring_types::NodeStatus;

use super::cluster::sums;
use super::readings::Readings;
use super::table::{Metric, Table};
use crate::view;

/// Highest number of disks of one node.
const MAX_DISKS: usize = 8;

pub(super) fn has_tunnel(state: &State, node: &Node) -> bool {
    state.network_enabled() && view::network_node(state, node).has_tunnel()
}

pub(super) fn write(table: &mut Table, state: &State, readings: &Readings) {
    for node in state.nodes() {
        let (labels, allocated, reading) = ([node.name.as_str()], state.usage(node.id), readings.node(node.id));
        table.integer(Metric::NodeReady, &labels, node.status == NodeStatus::Ready);
        table.integer(Metric::NodeMetricsUp, &labels, reading.is_some());
        table.thousandths(Metric::NodeCpuAllocatedCores, &labels, allocated.cpu.0);
        table.thousandths(Metric::NodeCpuCapacityCores, &labels, node.info.capacity.cpu.0);
        table.integer(Metric::NodeMemoryAllocated, &labels, allocated.memory.0);
        table.integer(Metric::NodeMemoryCapacity, &labels, node.info.capacity.memory.0);
        let problems = view::node_problems(state, node, false);
        for (kind, count) in sums(&[], problems.iter().map(|problem| (problem.kind.as_str(), 1))) {
            table.integer(Metric::NodeProblems, &[node.name.as_str(), kind], count);
        }
        let Some(reading) = reading else { continue };
        write_disks(table, node, &reading.disks);
        if let Some(host) = &reading.host {
            write_host(table, &labels, host);
        }
        if has_tunnel(state, node) {
            write_tunnels(table, &labels, reading.tunnels.as_ref());
        }
    }
}

fn write_host(table: &mut Table, labels: &[&str], host: &HostUsage) {
    let Some(sample) = host.samples.last() else { return };
    table.float(Metric::NodeCpuUsagePercent, labels, f64::from(sample.cpu_permille) / 10.0);
    table.thousandths(Metric::NodeCpuUsageCores, labels, u64::from(sample.cpu_permille) * u64::from(host.cpus));
    table.integer(Metric::NodeMemoryUsage, labels, sample.memory_bytes);
    table.integer(Metric::NodeMemoryTotal, labels, host.memory_total_bytes);
}

fn write_disks(table: &mut Table, node: &Node, disks: &[Disk]) {
    // A repeated series would make the whole scrape invalid, so the list of an agent is not trusted.
    let by_path: BTreeMap<_, _> = disks.iter().take(MAX_DISKS).map(|disk| (disk.path.as_str(), disk)).collect();
    for (path, disk) in by_path {
        table.integer(Metric::NodeDiskFree, &[node.name.as_str(), path], disk.free_bytes);
        table.integer(Metric::NodeDiskTotal, &[node.name.as_str(), path], disk.total_bytes);
    }
}

fn write_tunnels(table: &mut Table, labels: &[&str], tunnels: Option<&TunnelSummary>) {
    table.integer(Metric::TunnelUp, labels, tunnels.is_some_and(|tunnels| tunnels.up));
    let Some(tunnels) = tunnels else { return };
    table.integer(Metric::TunnelPeers, labels, tunnels.peers);
    table.integer(Metric::TunnelPeersDown, labels, tunnels.peers_down);
    if let Some(age) = tunnels.handshake_age_ms {
        table.thousandths(Metric::TunnelHandshakeAge, labels, age);
    }
}
