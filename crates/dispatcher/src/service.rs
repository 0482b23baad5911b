//! `AgentService`: accepts agent sessions on every control node.

use std::sync::Arc;

use ring_ca::pki::SecretKey;
use ring_proto::agent::v1::agent_service_server::AgentService;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{AgentMessage, ControlMessage, Goodbye};
use ring_store::Store;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use super::agent_session::{AgentSession, SessionEnd};
use super::{ChangeNotifier, ClaimWindow, ForeignReports, HeartbeatForwarder, PeerAuthorizer, SecurityPolicy, SessionRegistry};

/// Highest number of messages that wait to be sent to one agent.
const MAX_OUTGOING: usize = 256;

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
    /// Authorises agents.
    pub peer_auth: PeerAuthorizer,
    /// Cancelled when the control node stops.
    pub stop: CancellationToken,
    /// Counts reports about instances of other nodes.
    pub foreign_reports: Arc<ForeignReports>,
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
        let source = PeerAuthorizer::peer(&request)?.address.ip();
        let session = AgentSession::new(self.context.clone(), node, source, out.clone());
        let incoming = request.into_inner();
        tokio::spawn(async move {
            match session.run(incoming).await {
                SessionEnd::Closed => tracing::info!(%node, "the agent's session ended"),
                SessionEnd::Goodbye { reason, fatal } => {
                    tracing::info!(%node, "ended the agent's session: {reason}");
                    let message = Some(Message::Goodbye(Goodbye { reason, fatal }));
                    // A disconnected agent sees only the closed stream.
                    let _ = out.try_send(Ok(ControlMessage { message }));
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}
