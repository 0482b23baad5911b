//! `AgentService`: accepts agent sessions on every control node.

use std::sync::Arc;

use ring_ca::pki::SecretKey;
use ring_proto::agent::v1::agent_service_server::AgentService;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{AgentMessage, ControlMessage, Goodbye};
use ring_store::Store;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::admission::Caller;
use super::agent_session::{AgentSession, SessionEnd};
use super::{
    AgentClient, ChangeNotifier, ClaimWindow, ForeignReports, HeartbeatForwarder, PeerAuthorizer, Removals, SecurityPolicy,
    SessionRegistry,
};

/// Highest number of messages that wait to be sent to one agent.
const MAX_OUTGOING: usize = 256;
/// Highest number of sessions between their hello and their first assignments. Together they fill a batch of the log.
const MAX_REGISTRATIONS: usize = 128;

/// The parts of the control node that agent sessions use.
pub struct SessionContext {
    /// Commits commands and provides the state.
    pub store: Store,
    /// Reports changes of the state.
    pub notifier: ChangeNotifier,
    /// Limits the agents that receive new instances at the same time.
    pub claim_window: ClaimWindow,
    /// Decrypts secrets.
    pub secret: SecretKey,
    /// Limits the access of instances to the host.
    pub security: SecurityPolicy,
    /// Forwards heartbeats and knows the leader contact.
    pub heartbeats: HeartbeatForwarder,
    /// The open agent sessions.
    pub sessions: SessionRegistry,
    /// Asks the registered agent of a node whether it is alive.
    pub agents: AgentClient,
    /// Finds out when a stopping instance has no clients.
    pub removals: Arc<Removals>,
    /// See [`Self::registration_turns`].
    pub registrations: Semaphore,
    /// Authorises agents.
    pub peer_auth: PeerAuthorizer,
    /// Cancelled when the control node stops.
    pub stop: CancellationToken,
    /// Counts reports about instances of other nodes.
    pub foreign_reports: Arc<ForeignReports>,
}

impl SessionContext {
    /// Limits the work for new sessions, so that the heartbeats of the open ones are answered in time.
    pub fn registration_turns() -> Semaphore {
        Semaphore::new(MAX_REGISTRATIONS)
    }
}

/// The service for agents.
#[derive(Clone)]
pub struct AgentApi {
    context: Arc<SessionContext>,
}

impl AgentApi {
    /// Creates the service.
    pub fn new(context: Arc<SessionContext>) -> Self {
        Self { context }
    }
}

#[tonic::async_trait]
impl AgentService for AgentApi {
    type SessionStream = ReceiverStream<Result<ControlMessage, Status>>;

    async fn session(&self, request: Request<Streaming<AgentMessage>>) -> Result<Response<Self::SessionStream>, Status> {
        let node = self.context.peer_auth.authorize_node(&request)?;
        if self.context.heartbeats.lost_leader() {
            return Err(Status::unavailable("this control node has no contact with a leader: use another control node"));
        }
        let (out, receiver) = mpsc::channel(MAX_OUTGOING);
        let peer = PeerAuthorizer::peer(&request)?;
        let key = peer.key.ok_or_else(|| Status::internal("the certificate has no key"))?;
        let session = AgentSession::new(self.context.clone(), Caller { node, key, source: peer.address.ip() }, out.clone());
        let incoming = request.into_inner();
        tokio::spawn(async move {
            let goodbye = match session.run(incoming).await {
                SessionEnd::Closed => return tracing::info!(%node, "the agent's session ended"),
                SessionEnd::Goodbye { reason, fatal } => Goodbye { reason, fatal, is_copy: false },
                SessionEnd::Copy(reason) => Goodbye { reason, fatal: true, is_copy: true },
            };
            tracing::info!(%node, "ended the agent's session: {}", goodbye.reason);
            // A disconnected agent sees only the closed stream.
            let _ = out.try_send(Ok(ControlMessage { message: Some(Message::Goodbye(goodbye)) }));
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}
