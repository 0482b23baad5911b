//! All facts about one node, for `ring node inspect`.

use ring_api::model::{Drain, NetworkNode, Node, NodeDisk, NodeProblem, TunnelPeer, Tunnels};
use ring_types::{RuntimeReport, Timestamp};
use serde::Serialize;

use super::cluster::{NodeRow, status};
use crate::amounts::{counted, format_bytes};
use crate::error::CliError;
use crate::format::Format;
use crate::output::{ObjectView, TerminalInfo, View};
use crate::time::{format_duration, format_time};

/// A node with the current state of its disks and tunnels.
#[derive(Serialize)]
pub(crate) struct NodeView {
    #[serde(flatten)]
    pub(crate) row: NodeRow,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tunnels: Option<Tunnels>,
}

impl View for NodeView {
    fn render(&self, format: Format, terminal: TerminalInfo) -> Result<String, CliError> {
        match format {
            Format::Json | Format::Yaml => ObjectView(self).render(format, terminal),
            Format::Name => Ok(self.row.details.node.name.clone()),
            Format::Table | Format::Wide => Ok(aligned(self.facts())),
        }
    }
}

/// A title and its lines. Without a line, the title does not appear.
type Fact = (&'static str, Vec<String>);

impl NodeView {
    fn facts(&self) -> Vec<Fact> {
        let details = &self.row.details;
        let node = &details.node;
        let reserved = |used: String, total: String| format!("{used} of {total} reserved");
        vec![
            ("name", vec![node.name.clone()]),
            ("id", vec![node.id.to_string()]),
            ("status", status_lines(node)),
            ("problems", details.problems.iter().flat_map(problem_lines).collect()),
            ("schedulable", vec![if node.schedulable { "yes" } else { "no" }.to_owned()]),
            ("drain", node.drain.map_or_default(drain_lines)),
            ("ingress", node.ingress.then(|| "yes".to_owned()).into_iter().collect()),
            ("control node", details.control_node.iter().cloned().collect()),
            ("labels", node.labels.iter().map(|(key, value)| format!("{key}={value}")).collect()),
            ("instances", vec![node.instances.to_string()]),
            ("cpu", vec![reserved(node.reserved.cpu.to_string(), node.capacity.cpu.to_string())]),
            ("memory", vec![reserved(format_bytes(node.reserved.memory.0), format_bytes(node.capacity.memory.0))]),
            ("gpus", node.gpus.iter().map(|gpus| reserved(gpus.reserved.to_string(), gpus.total.to_string())).collect()),
            ("disks", self.row.disks.iter().map(disk_line).collect()),
            ("data", details.data.iter().map(|data| data.description.clone()).collect()),
            ("runtimes", node.runtimes.iter().map(runtime_line).collect()),
            ("address", vec![node.address.clone()]),
            ("host name", vec![node.hostname.clone()]),
            ("platform", vec![node.platform.clone()]),
            ("agent", vec![node.agent_version.clone()]),
            ("joined", node.created_at.map(format_time).into_iter().collect()),
            ("network", node.network.as_ref().map_or_default(network_lines)),
            ("tunnels", self.tunnels.as_ref().map_or_default(tunnel_lines)),
        ]
    }
}

fn aligned(facts: Vec<Fact>) -> String {
    let width = facts.iter().map(|(title, _)| title.len()).max().unwrap_or(0);
    let mut text = Vec::new();
    for (title, values) in facts {
        // Messages of runtimes can have several lines.
        for (position, line) in values.iter().flat_map(|value| value.lines()).enumerate() {
            text.push(format!("{:<width$}  {line}", if position == 0 { title } else { "" }));
        }
    }
    text.join("\n")
}

/// The parts that exist, with commas.
fn listed(parts: impl IntoIterator<Item = Option<String>>) -> String {
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn since(time: Option<Timestamp>) -> String {
    time.map_or_default(|time| format!(" since {}", format_time(time)))
}

fn status_lines(node: &Node) -> Vec<String> {
    let held = if node.held { "; not declared lost, because too many nodes are or were just unreachable" } else { "" };
    [format!("{}{}{held}", status(node.status), since(node.status_since))].into_iter().chain(node.message.clone()).collect()
}

fn problem_lines(problem: &NodeProblem) -> [String; 2] {
    [format!("{}{}: {}", problem.kind, since(problem.since), problem.message), format!("  {}", problem.next_step)]
}

fn drain_lines(drain: Drain) -> Vec<String> {
    let times = format!("started {}, deadline {}", format_time(drain.since), format_time(drain.deadline));
    let progress = if drain.is_over() {
        "complete".to_owned()
    } else {
        format!("{} and {} left", counted(drain.workers, "instance"), counted(drain.jobs, "job"))
    };
    let end = drain.until_return.then(|| "requested by the stopping agent; ends when the agent returns".to_owned());
    [progress, times].into_iter().chain(end).collect()
}

fn disk_line(disk: &NodeDisk) -> String {
    let pressure = if disk.pressure { ", disk pressure" } else { "" };
    format!("{}: {} of {} free{pressure}", disk.path, format_bytes(disk.free_bytes), format_bytes(disk.total_bytes))
}

fn runtime_line(runtime: &RuntimeReport) -> String {
    let name = format!("{} {}", runtime.kind, runtime.version);
    let problem = runtime.problem.as_ref().map_or_default(|problem| format!(": not available: {problem}"));
    format!("{}{problem}", name.trim_end())
}

fn network_lines(network: &NetworkNode) -> Vec<String> {
    let list = |title: &str, items: Vec<String>| (!items.is_empty()).then(|| format!("{title} {}", items.join(", ")));
    let settings = listed([
        network.block.map(|block| format!("block {block}")),
        network.port.map(|port| format!("UDP port {port}")),
        network.mtu.map(|mtu| format!("MTU {mtu}")),
    ]);
    let endpoints = list("endpoints", network.endpoints.iter().map(ToString::to_string).collect());
    let runtimes = list("runtimes", network.runtimes.iter().map(ToString::to_string).collect());
    [Some(settings), endpoints, runtimes, network.problem.clone()].into_iter().flatten().collect()
}

fn tunnel_lines(tunnels: &Tunnels) -> Vec<String> {
    let device = tunnels.device.as_ref().map(|device| format!("{device} device, {}", counted(tunnels.peers.len(), "peer")));
    device.into_iter().chain(tunnels.problem.clone()).chain(tunnels.peers.iter().map(peer_lines)).collect()
}

fn peer_lines(peer: &TunnelPeer) -> String {
    let handshake = |time| format!("last handshake {}", format_time(time));
    let facts = listed([
        peer.endpoint.map(|endpoint| endpoint.to_string()),
        Some(peer.last_handshake.map_or_else(|| "no handshake".to_owned(), handshake)),
        peer.round_trip.map(|time| format!("round trip {}", format_duration(time))),
        Some(format!("{} received, {} sent", format_bytes(peer.received), format_bytes(peer.sent))),
    ]);
    let problem = peer.problem.as_ref().map_or_default(|problem| format!("\n  {problem}"));
    format!("{}: {facts}{problem}", peer.name)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn view() -> NodeView {
        let (id, time) = ("1a2b0000-0000-7000-8000-000000000001", "2026-04-12T13:20:00Z");
        let row = json!({
            "id": id, "name": "host-1", "status": "ready", "status_since": time, "schedulable": false, "instances": 2,
            "labels": { "disk": "ssd", "zone": "a" }, "address": "10.0.0.1", "platform": "linux/x86_64", "agent_version": "0.1.0",
            "capacity": { "cpu": "4", "memory": "24681188Ki" }, "reserved": { "cpu": "500m", "memory": "512Mi" },
            "drain": { "since": time, "deadline": time, "workers": 1, "jobs": 2 }, "control_node": "c1",
            "runtimes": [{ "kind": "process", "version": "1", "problem": null },
                         { "kind": "docker", "version": "", "problem": "no socket" }],
            "problems": [{ "kind": "disk_pressure", "summary": "s", "message": "/data is full", "next_step": "free space" }],
            "disks": [{ "node": "host-1", "path": "/data", "total_bytes": 10_u64 << 30, "free_bytes": 3 << 20, "pressure": true }],
            "data": [{ "description": "volume shop/db", "namespace": "shop", "deployments": ["db"] }],
            "network": { "id": id, "name": "host-1", "block": "10.160.0.0/21", "port": 3032, "endpoints": ["10.0.0.1:3032"],
                         "runtimes": ["docker"] },
        });
        let peer = json!({ "node": id, "name": "host-2", "port": 3032, "outbound": true, "inbound": false,
                           "last_handshake": time, "received": 2048, "sent": 5 << 20, "problem": "no packets arrive" });
        let tunnels = json!({ "device": "kernel", "port": 3032, "peers": [peer] });
        NodeView { row: serde_json::from_value(row).unwrap(), tunnels: serde_json::from_value(tunnels).unwrap() }
    }

    fn shown(format: Format) -> String {
        view().render(format, TerminalInfo::default()).unwrap()
    }

    #[test]
    fn people_get_rounded_sizes_and_sentences() {
        let time = format_time(view().row.details.node.status_since.unwrap());
        insta::assert_snapshot!(shown(Format::Table).replace(&time, "TIME"));
        assert_eq!(shown(Format::Name), "host-1");
    }

    #[test]
    fn programs_get_the_exact_fields() {
        let node: Value = serde_json::from_str(&shown(Format::Json)).unwrap();
        assert_eq!(node["capacity"]["memory"], "24681188Ki");
        assert_eq!(node["disks"][0]["free_bytes"], 3 << 20);
        assert_eq!(node["tunnels"]["peers"][0]["received"], 2048);
    }
}
