//! The access of transfers to the state, the agents and the secret key.

use ring_ca::pki::SecretKey;
use ring_dispatcher::{AgentClient, ExecClient, Peers, SessionRegistry};
use ring_image_store::Blobs;
use ring_state::{Command, Refusal, Reply};
use ring_store::Store;
use ring_types::{NodeId, RequestId};

/// The error is a message for users.
pub(crate) type Result<T> = std::result::Result<T, String>;

/// The parts of a control node that transfers need.
#[derive(Clone)]
pub struct Cluster {
    pub store: Store,
    pub execs: ExecClient,
    pub agents: AgentClient,
    pub secret: SecretKey,
    pub blobs: Blobs,
}

impl Cluster {
    pub fn new(store: &Store, sessions: &SessionRegistry, peers: &Peers, secret: &SecretKey, blobs: Blobs) -> Self {
        let (execs, agents) =
            (ExecClient::new(sessions.clone(), peers.clone()), AgentClient::new(sessions.clone(), peers.clone()));
        Self { store: store.clone(), execs, agents, secret: secret.clone(), blobs }
    }

    /// Returns the refusal, if the state machine has rejected the command.
    pub(crate) async fn propose(&self, command: impl Into<Command>) -> Result<Option<Refusal>> {
        let done = self.store.propose(RequestId::NONE, command.into()).await.map_err(|error| error.to_string())?;
        ring_dispatcher::wait_applied(&self.store, done.revision).await;
        Ok(if let Reply::Refused(refusal) = done.reply { Some(refusal) } else { None })
    }

    pub(crate) async fn commit(&self, command: impl Into<Command>) -> Result<()> {
        self.propose(command).await?.map_or(Ok(()), |refusal| Err(refusal.to_string()))
    }

    pub(crate) fn node_name(&self, node: NodeId) -> String {
        self.store.local_state().last_node_name(node).map_or_else(|| node.to_string(), ToString::to_string)
    }
}
