//! `AgentService`: accepts agent sessions on every control node.

use std::sync::Arc;

use ring_proto::agent::v1::agent_service_server::AgentService;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{AgentMessage, ControlMessage, Goodbye};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::PeerAuthorizer;
use super::admission::Caller;
use super::agent_session::AgentSession;
use super::session_end::SessionEnd;
use crate::session_context::SessionContext;

/// Highest number of messages that wait to be sent to one agent.
const MAX_OUTGOING: usize = 256;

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
                SessionEnd::Goodbye { reason, fatal } => Goodbye { reason, fatal, ..Goodbye::default() },
                SessionEnd::Copy(reason) => Goodbye { reason, fatal: true, is_copy: true, stops_instances: false },
                SessionEnd::Forgotten => {
                    let reason =
                        "this node was removed from the cluster, which has returned to a time before its join".to_owned();
                    Goodbye { reason, fatal: true, is_copy: false, stops_instances: true }
                }
            };
            tracing::info!(%node, "ended the agent's session: {}", goodbye.reason);
            // A disconnected agent sees only the closed stream.
            let _ = out.try_send(Ok(ControlMessage { message: Some(Message::Goodbye(goodbye)) }));
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}
