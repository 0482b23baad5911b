//! Checks whether a node can run an instance, and gives the reason if it cannot.

use std::sync::Arc;

use ring_state::{Deployment, Node, RejectionReason, Usage, Volume};
use ring_types::{NetworkMode, NodeId, NodeStatus, Port, Protocol, Specification};

use super::{InstanceCounts, Placer};

/// Returns the highest number of instances of all versions of a deployment on one node.
fn instance_limit(spec: &Specification) -> Option<u32> {
    if spec.network == NetworkMode::Host { Some(1) } else { spec.placement.max_per_node }
}

impl Placer<'_> {
    /// Returns the first reason to reject a node. Permanent reasons have priority over temporary ones.
    pub(super) fn rejection(
        &self,
        node: &Node,
        usage: Usage,
        deployment: &Deployment,
        counts: &InstanceCounts,
    ) -> Option<RejectionReason> {
        let spec = &*deployment.spec;
        not_ready(node)
            .or_else(|| node.has_other_format().then_some(RejectionReason::OtherFormat))
            .or_else(|| runtime_missing(node, spec))
            .or_else(|| violated_rule(node, spec))
            .or_else(|| self.lacks_folders(node, deployment))
            .or_else(|| self.other_platform(node, deployment))
            .or_else(|| self.ingress_port(node, spec))
            .or_else(|| self.volume_elsewhere(node.id, deployment).filter(|_| !self.moves_data))
            .or_else(|| self.cordoned(node, deployment))
            .or_else(|| self.state.has_broken_network(node, spec).then_some(RejectionReason::Network))
            .or_else(|| self.disk_full(node, deployment))
            .or_else(|| self.other_writer(node.id, deployment))
            .or_else(|| insufficient_capacity(node, usage, spec))
            .or_else(|| self.limit_reached(node.id, deployment, counts))
            .or_else(|| self.port_taken(node.id, spec))
            .or_else(|| self.node_limit(node, usage, deployment))
            .or_else(|| self.kept_for_others(node, usage, deployment))
    }

    /// Other versions of the deployment do not count, so that a full node can be updated.
    fn node_limit(&self, node: &Node, usage: Usage, deployment: &Deployment) -> Option<RejectionReason> {
        let limit = node.info.max_instances.filter(|limit| usage.instances >= *limit)?;
        let count = usage.instances.saturating_sub(self.other_versions_on(node.id, deployment));
        (count >= limit).then_some(RejectionReason::NodeLimit)
    }

    fn kept_for_others(&self, node: &Node, usage: Usage, deployment: &Deployment) -> Option<RejectionReason> {
        let usage = Some(self.with_kept(node, usage, deployment)).filter(|all| *all != usage)?;
        let lack = insufficient_capacity(node, usage, &deployment.spec).or_else(|| self.node_limit(node, usage, deployment));
        lack.map(|_| RejectionReason::Kept)
    }

    fn lacks_folders(&self, node: &Node, deployment: &Deployment) -> Option<RejectionReason> {
        let holders: Vec<_> = self.state.folder_nodes(deployment).collect();
        let first = holders.first().filter(|_| holders.iter().all(|holder| holder.id != node.id))?;
        let folders = deployment.spec.placing_folders().collect::<Vec<_>>().join(", ");
        Some(RejectionReason::Constraint(format!("host folder {folders} (node {} has it)", first.name)))
    }

    fn other_platform(&self, node: &Node, deployment: &Deployment) -> Option<RejectionReason> {
        let image = self.state.image_of(deployment).filter(|image| !image.runs_on(&node.info.platform))?;
        Some(RejectionReason::Constraint(format!("platform {} (the image was built for it)", image.platform)))
    }

    fn cordoned(&self, node: &Node, deployment: &Deployment) -> Option<RejectionReason> {
        (!self.state.passes_cordon(deployment, self.slot, node)).then_some(RejectionReason::Cordoned)
    }

    /// Rejects a node with the highest number of instances of the deployment.
    fn limit_reached(&self, node: NodeId, deployment: &Deployment, counts: &InstanceCounts) -> Option<RejectionReason> {
        // The slots of `replicas: all` already allow only one instance on a node.
        let limit = instance_limit(&deployment.spec).filter(|_| !deployment.spec.every_node)?;
        let others = if self.ignore_other_versions { 0 } else { self.other_versions_on(node, deployment) };
        let count = counts.on_node(node) + others;
        (count >= limit).then_some(RejectionReason::Full)
    }

    /// Rejects a node if the data of a local volume is on another node. If none has a node yet, the volumes that other deployments
    /// mount together with them decide.
    pub(super) fn volume_elsewhere(&self, node: NodeId, deployment: &Deployment) -> Option<RejectionReason> {
        let holder = |volume: &Volume| volume.node.or_else(|| self.volumes.get(&volume.id).copied());
        let mut own =
            self.state.slot_volumes(deployment, self.slot).filter_map(|volume| Some((volume, holder(volume)?))).peekable();
        let (volume, holder) = if own.peek().is_some() {
            own.find(|(_, holder)| *holder != node)?
        } else {
            // A lost node must not block volumes that have no data there.
            let usable = |volume| Some((volume, holder(Arc::as_ref(volume)).filter(|on| !self.state.is_lost_or_removed(*on))?));
            let mut groups = self.state.local_volumes(deployment).map(|volume| self.volume_groups.of(self.state, volume));
            let first = groups.find_map(|group| group.iter().filter_map(|id| self.state.volume(*id)).find_map(usable));
            first.filter(|(_, holder)| *holder != node)?
        };
        let holder = self.state.node(holder).map(|node| node.name.to_string());
        Some(RejectionReason::Volume { volume: volume.name.to_string(), node: holder })
    }

    /// Rejects a node with disk pressure, unless the deployment has data, its address or a slot there and so has no other choice.
    fn disk_full(&self, node: &Node, deployment: &Deployment) -> Option<RejectionReason> {
        let slots = if self.state.has_slot_data(deployment) { deployment.desired_replicas().max(1) } else { 1 };
        let has_data = || (0..slots).any(|slot| self.state.data_node(deployment, slot) == Some(node.id));
        let has_address = || self.state.address_node(deployment) == Some(node.id);
        (node.info.disk_pressure && !deployment.spec.every_node && !has_data() && !has_address()).then_some(RejectionReason::Disk)
    }

    fn other_writer(&self, node: NodeId, deployment: &Deployment) -> Option<RejectionReason> {
        self.state.node_writers(deployment, node).any(|i| !self.released.contains(&i.id)).then_some(RejectionReason::Writer)
    }

    /// Rejects an ingress node if the ingress needs a published port. Unlike a port of an instance, it does not become free.
    fn ingress_port(&self, node: &Node, spec: &Specification) -> Option<RejectionReason> {
        let is_needed =
            |port: &&Port| node.ingress && port.protocol == Protocol::Tcp && self.state.is_ingress_port(port.published);
        let port = spec.ports.iter().find(is_needed)?.published;
        Some(RejectionReason::Constraint(format!("no ingress role (the ingress uses port {port})")))
    }

    fn port_taken(&self, node: NodeId, spec: &Specification) -> Option<RejectionReason> {
        let is_used = |port: &&Port| {
            let planned = self.ports.get(&node).into_iter().flatten().copied();
            let holders = self.state.instances_publishing(node, port.published).filter(|i| !self.released.contains(&i.id));
            let running = holders.filter_map(|i| self.state.deployment(i.deployment)).map(|d| &*d.spec);
            planned.chain(running).any(|other| other.ports.iter().any(|other_port| port.conflicts_with(other_port)))
        };
        spec.ports.iter().find(is_used).map(|port| RejectionReason::Port(port.published))
    }
}

fn not_ready(node: &Node) -> Option<RejectionReason> {
    (node.status != NodeStatus::Ready).then_some(RejectionReason::NotReady)
}

fn runtime_missing(node: &Node, spec: &Specification) -> Option<RejectionReason> {
    let usable = node.info.runtimes.iter().any(|report| report.kind == spec.runtime && report.problem.is_none());
    (!usable).then(|| RejectionReason::RuntimeMissing(spec.runtime.to_string()))
}

fn violated_rule(node: &Node, spec: &Specification) -> Option<RejectionReason> {
    if node.is_unlisted(spec) {
        return Some(RejectionReason::Constraint(format!("node in {}", spec.placement.nodes.join(", "))));
    }
    node.violated_constraint(spec).map(|constraint| RejectionReason::Constraint(constraint.to_string()))
}

/// The state machine uses the same calculation when it checks the placement.
fn insufficient_capacity(node: &Node, usage: Usage, spec: &Specification) -> Option<RejectionReason> {
    let (cpu, memory) = spec.resources.reserved();
    let gap = |used: u64, requested: u64, capacity: u64| used.saturating_add(requested).saturating_sub(capacity.max(used));
    let cpu_gap = gap(usage.cpu.0, cpu.0, node.info.capacity.cpu.0);
    let memory_gap = gap(usage.memory.0, memory.0, node.info.capacity.memory.0);
    let gpu_gap = gap(usage.gpus.into(), spec.gpus().into(), node.info.gpus.len() as u64);
    if gpu_gap > 0 {
        return Some(RejectionReason::Gpus(gpu_gap as u32));
    }
    if cpu_gap > 0 {
        return Some(RejectionReason::Cpu(cpu_gap));
    }
    (memory_gap > 0).then_some(RejectionReason::Memory(memory_gap))
}
