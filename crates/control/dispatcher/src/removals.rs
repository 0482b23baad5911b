//! Ends the shutdown delay of instances when no client can reach them any more. See docs/design/updates.md#events-not-timers.
//!
//! Each failure only leaves the delay as it is, so nothing is repeated or stored.

mod readers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::{join_all, try_join_all};
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::question::About;
use ring_proto::agent::v1::{Assignments, ControlMessage, Question, Removal, Unused, answer};
use ring_proto::cluster::v1::ConfirmRemovalRequest;
use ring_proto::cluster::v1::control_service_client::ControlServiceClient;
use ring_state::{Deployment, State};
use ring_store::Store;
use ring_types::{DeploymentId, InstanceState, MemberId, NodeId, NodeStatus, Revision, UpdatePolicy};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::session_registry::AgentSender;
use super::{Peers, SessionRegistry, wait_applied};
pub use readers::Readers;

/// Each confirmation asks all nodes of a namespace. With more of them, or more stops at once, the delay is cheaper.
const MAX_NODES: usize = 256;
const MAX_CONFIRMATIONS: usize = 16;

/// Asks the cluster about the stopping instances of the agents with a session here, and answers the other control nodes.
pub struct Removals {
    store: Store,
    sessions: SessionRegistry,
    peers: Peers,
    turns: Arc<Semaphore>,
    /// The programs that read the list of deployments from this control node.
    pub readers: Readers,
}

impl Removals {
    pub fn new(store: Store, sessions: SessionRegistry, peers: Peers) -> Self {
        Self { store, sessions, peers, turns: Arc::new(Semaphore::new(MAX_CONFIRMATIONS)), readers: Readers::default() }
    }

    /// Returns a task for each deployment whose instances begin their default delay with this message. Start them after it is sent.
    pub(super) fn confirmations(
        self: &Arc<Self>,
        state: &State,
        message: &Assignments,
        out: &AgentSender,
    ) -> Vec<impl Future<Output = ()> + use<>> {
        let confirm = |request: ConfirmRemovalRequest| {
            let turn = Arc::clone(&self.turns).try_acquire_owned().ok()?;
            // A strong sender would keep an ended session open.
            let (removals, out) = (Arc::clone(self), out.downgrade());
            Some(async move {
                let confirmed = timeout(UpdatePolicy::STOP_DELAY.duration(), removals.ask_cluster(&request)).await;
                drop(turn);
                tracing::debug!(deployment = request.name, ?confirmed, "asked for the clients of stopping instances");
                if let (Ok(true), Some(removal), Some(out)) = (confirmed, request.removal, out.upgrade()) {
                    let unused = Message::Unused(Unused { instance_ids: removal.instance_ids });
                    let _ = out.try_send(Ok(ControlMessage { message: Some(unused) }));
                }
            })
        };
        requests(state, message).into_iter().filter_map(confirm).collect()
    }

    async fn ask_cluster(&self, request: &ConfirmRemovalRequest) -> bool {
        let ask = async |member: MemberId| -> Result<Vec<String>, ()> {
            let mut client = ControlServiceClient::new(self.peers.channel(member).await.map_err(drop)?);
            Ok(client.confirm_removal(request.clone()).await.map_err(drop)?.into_inner().node_ids)
        };
        let (own, others) = (async { self.ask_own(request).await.ok_or(()) }, self.peers.others());
        let Ok((own, others)) = futures::try_join!(own, try_join_all(others.into_iter().map(&ask))) else {
            return false;
        };
        let confirmed: BTreeSet<String> = others.into_iter().flatten().chain(own).collect();
        request.node_ids.iter().all(|node| confirmed.contains(node))
    }

    /// Returns the nodes with a session here that confirm the removal. None if a reader of the list may use the instances.
    pub(super) async fn ask_own(&self, request: &ConfirmRemovalRequest) -> Option<Vec<String>> {
        // An older state could still list the instances, or add them to the view of a node.
        wait_applied(&self.store, Revision(request.revision)).await?;
        if self.readers.may_use(&request.name) {
            return None;
        }
        let question = Question { about: request.removal.clone().map(About::Removal), ..Question::default() };
        let ask = async |node: NodeId| {
            let answer = self.sessions.request(node, question.clone()).await.ok()?;
            matches!(answer.about, Some(answer::About::Removal(_))).then(|| node.to_string())
        };
        let nodes: Vec<NodeId> = request.node_ids.iter().filter_map(|node| node.parse().ok()).collect();
        Some(join_all(nodes.into_iter().map(&ask)).await.into_iter().flatten().collect())
    }
}

fn requests(state: &State, message: &Assignments) -> Vec<ConfirmRemovalRequest> {
    let mut removals = BTreeMap::<DeploymentId, Removal>::new();
    let delayed = message.assignments.iter().filter(|one| one.linger_ms > 0);
    let instances = delayed.filter_map(|one| state.instance(one.instance_id.parse().ok()?));
    for instance in instances.filter(|instance| instance.state == InstanceState::Running) {
        let removal = removals.entry(instance.deployment).or_default();
        removal.instance_ids.push(instance.id.to_string());
        removal.addresses.extend(instance.network_address.map(u32::from));
    }
    let request = |(id, removal): (DeploymentId, Removal)| {
        // An explicit delay is for clients that ring cannot see.
        let deployment = state.deployment(id).filter(|one| one.spec.update.is_none_or(|update| update.stop_delay.is_none()))?;
        let removal = Removal { has_routes: deployment.has_routes(), ..removal };
        let node_ids: Vec<_> = client_nodes(state, deployment, &removal).take(MAX_NODES + 1).map(|id| id.to_string()).collect();
        let (revision, name) = (state.revision().0, deployment.spec.name.to_string());
        (node_ids.len() <= MAX_NODES).then_some(ConfirmRemovalRequest { revision, name, node_ids, removal: Some(removal) })
    };
    removals.into_iter().filter_map(request).collect()
}

/// The nodes whose ingress, name server or packet filter can lead to the instances. No delay would bring a lost node up to date.
fn client_nodes<'a>(state: &'a State, deployment: &'a Deployment, removal: &'a Removal) -> impl Iterator<Item = NodeId> {
    let nodes = state.nodes().filter(|node| node.status != NodeStatus::Lost);
    let clients = nodes.filter(move |node| {
        (removal.has_routes && node.ingress) || (!removal.addresses.is_empty() && state.resolves_service(node, &deployment.spec))
    });
    clients.map(|node| node.id)
}
