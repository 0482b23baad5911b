//! Nodes, control nodes and join tokens in the form of the API.

use ring_api::model;
use ring_state::{Drain, JoinRole, JoinToken, Member, MemberState, Node, NodeData, State};
use ring_store::{PeerStatus, StoreStatus};
use ring_types::{Kind, NodeCapacity, NodeStatus};

use crate::auth::{Caller, Resource, Verb};

/// A member without a reply to the leader for this time counts as unreachable.
const CONTACT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

pub(crate) fn node(state: &State, node: &Node) -> model::Node {
    let usage = state.usage(node.id);
    let total = node.info.gpus.len() as u32;
    model::Node {
        id: node.id,
        name: node.name.to_string(),
        status: node.status,
        held: node.held,
        message: contact_message(node),
        schedulable: node.schedulable,
        ingress: node.ingress,
        drain: node.drain.map(|drain| drain_of(state, node, drain)),
        labels: node.all_labels(),
        capacity: node.info.capacity,
        reserved: NodeCapacity { cpu: usage.cpu, memory: usage.memory },
        gpus: (total > 0 || usage.gpus > 0).then_some(model::NodeGpus { total, reserved: usage.gpus }),
        network: Some(super::network_node(state, node)),
        instances: usage.instances,
        runtimes: node.info.runtimes.clone(),
        address: node.info.address.clone(),
        hostname: node.info.hostname.clone(),
        platform: node.info.platform.clone(),
        agent_version: node.info.agent_version.clone(),
        created_at: Some(node.joined_at),
        status_since: Some(node.status_since),
        version: node.version.0,
    }
}

/// A node with its problems and its other role.
pub(crate) fn node_details(state: &State, stored: &Node, caller: &Caller) -> model::NodeDetails {
    let mut details = model::NodeDetails::from(node(state, stored));
    details.problems = super::node_problems(state, stored, reads_all_deployments(caller));
    let member = stored.member.and_then(|id| state.member(id)).filter(|member| member.state != MemberState::Removed);
    details.control_node = member.map(|member| member.name.to_string());
    details
}

/// [`node_details`] with the data that the caller may see. It reads all volumes, so lists do not use it.
pub(crate) fn node_with_data(state: &State, node: &Node, caller: &Caller) -> model::NodeDetails {
    let mut details = node_details(state, node, caller);
    // An operator who may drain or remove the node has to know what depends on it.
    if caller.has_permission(Verb::Write, Resource::Nodes) || caller.has_permission(Verb::Read, Resource::Deployments) {
        details.data = state.data_on(node.id).iter().filter_map(|data| visible_data(data, caller)).collect();
    }
    details
}

pub(super) fn reads_all_deployments(caller: &Caller) -> bool {
    caller.token.namespaces.is_empty() && caller.has_permission(Verb::Read, Resource::Deployments)
}

fn visible_data(data: &NodeData, caller: &Caller) -> Option<model::NodeData> {
    let (namespace, deployments, slot) = match data {
        NodeData::Volume { namespace, deployments, .. } => (namespace, deployments.as_slice(), None),
        NodeData::Slot { namespace, deployment, slot, .. } => (namespace, std::slice::from_ref(deployment), Some(*slot)),
    };
    let mut shown = model::NodeData::default();
    (shown.description, shown.namespace, shown.slot) = (data.to_string(), namespace.to_string(), slot);
    shown.deployments = deployments.iter().map(ToString::to_string).collect();
    if let NodeData::Volume { name, .. } = data {
        shown.volume = Some(name.to_string());
    }
    caller.may_access_namespace(namespace).then_some(shown)
}

/// The next step for an unreachable or lost node.
fn contact_message(node: &Node) -> Option<String> {
    let message = match (node.status, node.held) {
        _ if node.awaits_admission() => format!("waits for its admission after a restore; {}", admission_step(node)),
        (NodeStatus::Unreachable, true) => format!(
            "no heartbeats for the grace period, but the node is not lost yet, because many nodes are or were just unreachable; \
             check the network. If the node does not return, `ring node lost {}` replaces its instances",
            node.name
        ),
        (NodeStatus::Unreachable, false) => "no heartbeats; its instances probably run, and count as lost later".to_owned(),
        (NodeStatus::Lost, _) => "its instances count as lost; the node becomes ready again when its agent connects".to_owned(),
        (NodeStatus::Joining | NodeStatus::Ready, _) => return None,
    };
    Some(message)
}

pub(crate) fn admission_step(node: &Node) -> String {
    format!(
        "unless you have removed or replaced its host since the copy, run `ring node admit {0}`; if the host is gone, run \
         `ring node lost {0}`",
        node.name
    )
}

fn drain_of(state: &State, node: &Node, Drain { since, deadline, until_return, .. }: Drain) -> model::Drain {
    // The agent cannot report the end of a lost instance, so the drain does not wait for it.
    let left = state
        .instances_on(node.id)
        .filter(|i| i.state.is_live() && !state.is_lost(i))
        .filter_map(|i| state.deployment(i.deployment));
    let (jobs, workers): (Vec<_>, Vec<_>) = left.partition(|d| d.spec.kind == Kind::Job);
    model::Drain { since, deadline, until_return, workers: workers.len() as u32, jobs: jobs.len() as u32 }
}

pub(crate) fn member(member: &Member, status: &StoreStatus) -> model::Member {
    let peer = status.peers.iter().find(|p| p.id == member.id);
    let voter = status.voters.contains(&member.id);
    let last_log = if member.id == status.id { Some(status.last_log) } else { peer.and_then(|p| p.matched) };
    let leads_here = status.leader == Some(status.id);
    model::Member {
        id: member.id,
        name: member.name.to_string(),
        address: member.address.clone(),
        api_address: member.api_address.clone(),
        role: if voter { model::MemberRole::Voter } else { model::MemberRole::Learner },
        leader: status.leader == Some(member.id),
        reachable: reachable(member, status, peer),
        last_log,
        lag: last_log.filter(|_| leads_here).map(|last| status.last_log.saturating_sub(last)),
    }
}

/// Only the leader knows whether other members are reachable.
fn reachable(member: &Member, status: &StoreStatus, peer: Option<&PeerStatus>) -> Option<bool> {
    if member.id == status.id {
        return Some(true);
    }
    let leads_here = status.leader == Some(status.id);
    leads_here.then(|| peer.and_then(|p| p.last_ack).is_some_and(|ago| ago < CONTACT_TIMEOUT))
}

pub(crate) const fn join_role(role: JoinRole) -> model::JoinRole {
    match role {
        JoinRole::Agent => model::JoinRole::Agent,
        JoinRole::Control => model::JoinRole::Control,
    }
}

pub(crate) const fn join_role_of(role: model::JoinRole) -> JoinRole {
    match role {
        model::JoinRole::Agent => JoinRole::Agent,
        model::JoinRole::Control => JoinRole::Control,
    }
}

pub(crate) fn join_token(token: &JoinToken) -> model::JoinToken {
    model::JoinToken {
        id: token.id,
        role: join_role(token.role),
        token: None,
        join_command: None,
        expires_at: Some(token.expires_at),
        uses_left: (token.uses_left != u32::MAX).then_some(token.uses_left),
        created_at: Some(token.created_at),
        version: token.version.0,
    }
}
