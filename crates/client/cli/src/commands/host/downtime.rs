//! Predicts which workers cannot leave a node without an interruption.

use std::collections::BTreeMap;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, InstanceRole, Node};
use ring_types::{Kind, NetworkMode, NodeId, NodeStatus, TransferKind};

use super::health::deployments;
use crate::resolve::Named as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// Only named volumes, which can move.
    Volumes,
    Data,
    OtherMembers,
    Ports,
    NoOtherNode,
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Volumes | Self::Data => "its data is there",
            Self::OtherMembers => "its other members are not all ready",
            Self::Ports => "it has ports of that host",
            Self::NoOtherNode => "no other node can run it",
        })
    }
}

/// By the full name of the worker.
pub(super) type Interrupted = BTreeMap<String, Reason>;

/// A worker with data counts also if it has other replicas, because they have other data. Those of a primary have the same.
pub(super) async fn interrupted(client: &Client, node: &Node) -> Result<Interrupted, ClientError> {
    let (details, nodes) = tokio::try_join!(client.node_details(node.id), client.nodes())?;
    let mut found = Interrupted::new();
    for worker in deployments(client, Kind::Worker, Some(&node.name)).await? {
        let ready = || worker.instances.iter().filter(|one| one.ready);
        let runs_there = worker.instances.iter().any(|one| one.status.is_live() && one.node_id == Some(node.id));
        let data: Vec<_> = details
            .data
            .iter()
            .filter(|data| data.namespace == worker.namespace && data.deployments.contains(&worker.name))
            .collect();
        let has_standbys = worker.desired_replicas > 1 && worker.instances.iter().any(|one| one.role.is_some());
        let ready_elsewhere = ready().filter(|one| one.node_id != Some(node.id)).count() as u32;
        let reason = match () {
            () if !runs_there => continue,
            () if has_standbys && ready_elsewhere + 1 >= worker.desired_replicas => continue,
            () if has_standbys => Reason::OtherMembers,
            () if data.iter().any(|data| data.slot.is_some()) => Reason::Data,
            () if !data.is_empty() => Reason::Volumes,
            () if ready().any(|one| one.node_id != Some(node.id)) || ready().next().is_none() => continue,
            () if !nodes.iter().any(|other| other.id != node.id && fits(&worker, other)) => Reason::NoOtherNode,
            () if !worker.ports.is_empty() || worker.network.mode == NetworkMode::Host => Reason::Ports,
            () => continue,
        };
        found.insert(worker.full_name(), reason);
    }
    Ok(found)
}

pub(super) fn fits(worker: &Deployment, node: &Node) -> bool {
    let (placement, (cpu, memory)) = (&worker.placement, worker.resources.reserved());
    (node.status == NodeStatus::Ready && node.schedulable)
        && (placement.nodes.is_empty() || placement.nodes.contains(&node.name))
        && placement.constraints.iter().all(|one| one.allows(&node.labels))
        && node.runtimes.iter().any(|one| one.kind == worker.runtime && one.problem.is_none())
        && node.reserved.cpu.0 + cpu.0 <= node.capacity.cpu.0
        && node.reserved.memory.0 + memory.0 <= node.capacity.memory.0
        && worker.options.gpus.unwrap_or(0) <= node.gpus.map_or(0, |gpus| gpus.total.saturating_sub(gpus.reserved))
}

/// The nodes with a primary. Their reboot costs a handover, so they come last.
pub(super) async fn nodes_with_primaries(client: &Client) -> Result<Vec<NodeId>, ClientError> {
    let instances = deployments(client, Kind::Worker, None).await?.into_iter().flat_map(|worker| worker.instances);
    Ok(instances.filter(|one| one.role == Some(InstanceRole::Primary)).filter_map(|one| one.node_id).collect())
}

/// The jobs that run on a node, and its backups, which a reboot would let fail too.
pub(super) async fn running_jobs(client: &Client, node: &Node) -> Result<Vec<String>, ClientError> {
    let runs_there = |job: &&Deployment| job.instances.iter().any(|one| one.status.is_live() && one.node_id == Some(node.id));
    let jobs = deployments(client, Kind::Job, Some(&node.name)).await?;
    // A token for hosts need not have the scope for volumes.
    let transfers = client.transfers(None).await.unwrap_or_default();
    let backups = transfers.iter().filter(|one| one.kind == TransferKind::Backup && one.phase.is_open() && one.from == node.name);
    let backups = backups.map(|one| format!("the backup of {}/{}", one.namespace, one.volumes.join(", ")));
    Ok(jobs.iter().filter(runs_there).map(Deployment::full_name).chain(backups).collect())
}
