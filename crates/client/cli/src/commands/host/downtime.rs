//! Predicts which workers cannot leave a node without an interruption.

use std::collections::BTreeMap;

use ring_api::client::{Client, ClientError};
use ring_api::model::{Deployment, Node};
use ring_types::{Kind, NetworkMode, NodeStatus};

use super::health::deployments;
use crate::resolve::Named as _;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Data,
    Ports,
    NoOtherNode,
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Data => "its data is there",
            Self::Ports => "it has ports of that host",
            Self::NoOtherNode => "no other node can run it",
        })
    }
}

/// By the full name of the worker.
pub(super) type Interrupted = BTreeMap<String, Reason>;

/// A worker with data counts also if it has other replicas, because they have other data.
pub(super) async fn interrupted(client: &Client, node: &Node) -> Result<Interrupted, ClientError> {
    let (details, nodes) = tokio::try_join!(client.node_details(node.id), client.nodes())?;
    let mut found = Interrupted::new();
    for worker in deployments(client, Kind::Worker, Some(&node.name)).await? {
        let ready = || worker.instances.iter().filter(|one| one.ready);
        let runs_there = worker.instances.iter().any(|one| one.status.is_live() && one.node_id == Some(node.id));
        let has_data =
            details.data.iter().any(|data| data.namespace == worker.namespace && data.deployments.contains(&worker.name));
        let reason = match () {
            () if !runs_there => continue,
            () if has_data => Reason::Data,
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

/// The jobs that run on a node.
pub(super) async fn running_jobs(client: &Client, node: &Node) -> Result<Vec<String>, ClientError> {
    let runs_there = |job: &&Deployment| job.instances.iter().any(|one| one.status.is_live() && one.node_id == Some(node.id));
    Ok(deployments(client, Kind::Job, Some(&node.name)).await?.iter().filter(runs_there).map(Deployment::full_name).collect())
}
