//! Admits a host as an existing or removed node.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_ca::ids;
use ring_ca::pki::requested_key;
use ring_proto::cluster::v1::{FormerNode, JoinRequest, JoinRole};
use ring_state::{Command, HostCommand, KeyDigest, ReplaceNode, Reply, State};
use ring_types::{MemberId, Name, NodeId, NodeStatus};
use tokio::time::{Instant, sleep};

use super::host_enroller::{Applicant, EnrolError, HostEnroller, Labels, unexpected};

/// Longest wait until a node whose agent has just stopped is unreachable. The joining host waits 20 seconds.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A checked request to continue as the node of the [`Applicant`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Replacement {
    key: KeyDigest,
}

impl HostEnroller {
    /// Checks that token and request name the same node, and gives its id and name to `applicant`. None for a new node.
    ///
    /// The checks precede the commands, because the state would return a stored rejection for each later attempt.
    pub(super) async fn prepare_replacement(
        &self,
        join: &JoinRequest,
        applicant: &mut Applicant,
    ) -> Result<Option<Replacement>, EnrolError> {
        let (state, wanted) = (self.state().await?, join.replace.as_str());
        let Some(node) = state.join_token(applicant.token).and_then(|token| token.replaces) else {
            let message =
                format!("the join token admits only new nodes; create one with `ring cluster token create --replace {wanted}`");
            return if wanted.is_empty() { Ok(None) } else { Err(EnrolError::Token(message)) };
        };
        let name = state.last_node_name(node);
        if wanted != node.to_string() && name.is_none_or(|name| name.as_str() != wanted) {
            let name = name.map_or_else(|| node.to_string(), ToString::to_string);
            return Err(EnrolError::Token(format!("the join token only replaces node '{name}'; use --replace {name}")));
        }
        if join.role() == JoinRole::Control && !join.with_agent {
            return Err(EnrolError::Invalid("a host without an agent cannot replace a node; remove --no-agent".to_owned()));
        }
        let key = requested_key(&join.csr_pem)?;
        (applicant.node, applicant.name) = (node, name.unwrap_or(&applicant.name).clone());
        if state.past_request(applicant.request).is_none() {
            state.check_replacement(node, None).map_err(|refusal| EnrolError::Conflict(refusal.to_string()))?;
            self.wait_until_silent(applicant).await?;
        }
        Ok(Some(Replacement { key }))
    }

    /// A running host would keep its instances without an agent, beside their successors on the new host.
    async fn wait_until_silent(&self, applicant: &Applicant) -> Result<(), EnrolError> {
        let deadline = Instant::now() + SILENCE_TIMEOUT;
        while self.store.local_state().node(applicant.node).is_some_and(|node| node.status == NodeStatus::Ready) {
            if Instant::now() >= deadline {
                let name = &applicant.name;
                return Err(EnrolError::Conflict(format!("node '{name}' is ready; switch its host off, and try again")));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Gives the node to the applicant. `member` is its control node, whose admission has used the token and the request id.
    pub(super) async fn replace_node(
        &self,
        applicant: &Applicant,
        Replacement { key }: Replacement,
        member: Option<MemberId>,
        labels: Labels,
    ) -> Result<Name, EnrolError> {
        let (token, request) = match member {
            None => (Some(applicant.token), applicant.request),
            Some(_) => (None, ids::request_id(&[b"replace", applicant.request.0.as_bytes()])),
        };
        let replace = ReplaceNode { token, node: applicant.node, name: applicant.name.clone(), key, member, labels };
        let command = applicant.audited(&self.name, "node.replace", Command::Host(HostCommand::Replace(replace)));
        match self.propose(request, command).await? {
            Reply::Node(_, name) => Ok(name),
            other => Err(unexpected(&other)),
        }
    }
}

/// Returns the nodes that the host of a new node may have been: all removed ones, and a silent one with its name.
pub(super) fn former_nodes(state: &State, applicant: &Applicant) -> Vec<FormerNode> {
    let with_volumes = state.volumes().filter_map(|volume| volume.node).filter(|id| state.node(*id).is_none());
    let mut nodes: BTreeMap<NodeId, String> = with_volumes.map(|id| (id, id.to_string())).collect();
    nodes.extend(state.removed_nodes().iter().map(|node| (node.id, node.name.to_string())));
    let silent = state.nodes().filter(|node| node.id != applicant.node && node.status != NodeStatus::Ready);
    nodes.extend(silent.filter(|node| node.name == applicant.name).map(|node| (node.id, node.name.to_string())));
    let describe = |(id, name): (NodeId, String)| {
        let has_data_of_this_name = name == applicant.name.as_str() && !state.data_on(id).is_empty();
        FormerNode { id: id.to_string(), name, has_data_of_this_name }
    };
    nodes.into_iter().map(describe).collect()
}
