//! `ControlService`: requests between control nodes, except Raft messages.

use std::sync::Arc;

use ring_proto::Wire;
use ring_proto::agent::v1::{Answer, ExecOutput};
use ring_proto::cluster::v1::control_service_server::ControlService;
use ring_proto::cluster::v1::{
    AskRequest, ConfirmRemovalReply, ConfirmRemovalRequest, ContactsReply, ContactsRequest, ExecOpen, ExecRequest, LocateReply,
    LocateRequest, LogsReply, LogsRequest, ResetPasswordReply, ResetPasswordRequest, TrafficRequest, exec_request,
};
use ring_proto::state::v1::ClusterTraffic;
use ring_store::Store;
use ring_types::NodeId;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::exec::forward_exec;
use super::logs::log_error_to_status;
use super::password_reset::reset_password;
use super::{HeartbeatForwarder, LogRequest, LogStream, PeerAuthorizer, Removals, SessionRegistry};

/// The service for the other control nodes.
#[derive(Clone)]
pub struct ControlApi {
    peer_auth: PeerAuthorizer,
    store: Store,
    heartbeats: HeartbeatForwarder,
    sessions: SessionRegistry,
    removals: Arc<Removals>,
}

impl ControlApi {
    /// Creates the service. `sessions` are the agent sessions of this control node.
    pub fn new(
        peer_auth: PeerAuthorizer,
        store: Store,
        heartbeats: HeartbeatForwarder,
        sessions: SessionRegistry,
        removals: Arc<Removals>,
    ) -> Self {
        Self { peer_auth, store, heartbeats, sessions, removals }
    }
}

#[tonic::async_trait]
impl ControlService for ControlApi {
    async fn contacts(&self, request: Request<ContactsRequest>) -> Result<Response<ContactsReply>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let leadership = *self.store.leadership().borrow();
        if !leadership.is_me {
            return Err(Status::failed_precondition("this control node is not the leader"));
        }
        // A leader without a quorum must not confirm leader contact to others.
        if self.heartbeats.lost_leader() {
            return Err(Status::unavailable("this control node has lost its quorum"));
        }
        self.heartbeats.record_forwarded(&request.get_ref().contacts);
        Ok(Response::new(ContactsReply { leader_term: leadership.term }))
    }

    async fn traffic(&self, request: Request<TrafficRequest>) -> Result<Response<ClusterTraffic>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let traffic = self.heartbeats.own_traffic().ok_or_else(|| Status::unavailable("it does not lead a quorum"))?;
        Ok(Response::new(traffic.to_wire()))
    }

    async fn locate(&self, request: Request<LocateRequest>) -> Result<Response<LocateReply>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let node = node_id(&request.get_ref().node_id)?;
        Ok(Response::new(LocateReply { member_id: self.store.status().id.0, connected: self.sessions.has_session(node) }))
    }

    type LogsStream = ReceiverStream<Result<LogsReply, Status>>;

    async fn logs(&self, request: Request<LogsRequest>) -> Result<Response<Self::LogsStream>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let request = request.into_inner();
        let instance = request.instance_id.parse().map_err(|_| Status::invalid_argument("not an instance id"))?;
        let wanted = LogRequest { instance, tail: request.tail, since_ms: request.since_ms, follow: request.follow };
        let stream = self.sessions.open_log(node_id(&request.node_id)?, wanted).map_err(|e| log_error_to_status(&e))?;
        let (sender, receiver) = mpsc::channel(64);
        tokio::spawn(forward(stream, sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    type ExecStream = ReceiverStream<Result<ExecOutput, Status>>;

    async fn exec(&self, request: Request<Streaming<ExecRequest>>) -> Result<Response<Self::ExecStream>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let mut requests = request.into_inner();
        let Some(ExecRequest { message: Some(exec_request::Message::Open(ExecOpen { node_id: node, start: Some(start) })) }) =
            requests.message().await?
        else {
            return Err(Status::invalid_argument("the first message must contain the node and the command"));
        };
        let command = self.sessions.open_exec(node_id(&node)?, start).await.map_err(|error| Status::from(&error))?;
        let (sender, receiver) = mpsc::channel(8);
        tokio::spawn(forward_exec(command, requests, sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn confirm_removal(&self, request: Request<ConfirmRemovalRequest>) -> Result<Response<ConfirmRemovalReply>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let confirmed = self.removals.ask_own(request.get_ref()).await;
        let node_ids = confirmed.ok_or_else(|| Status::failed_precondition("a program reads the list of deployments"))?;
        Ok(Response::new(ConfirmRemovalReply { node_ids }))
    }

    async fn reset_password(&self, request: Request<ResetPasswordRequest>) -> Result<Response<ResetPasswordReply>, Status> {
        let by = self.peer_auth.authorize_member(&request)?;
        let from = PeerAuthorizer::peer(&request)?.address;
        reset_password(&self.store, by, from, request.get_ref()).await.map(Response::new)
    }

    async fn ask(&self, request: Request<AskRequest>) -> Result<Response<Answer>, Status> {
        self.peer_auth.authorize_member(&request)?;
        let request = request.into_inner();
        let question = request.question.ok_or_else(|| Status::invalid_argument("the agent request is missing"))?;
        let answer = self.sessions.request(node_id(&request.node_id)?, question).await;
        answer.map(Response::new).map_err(|error| Status::from(&error))
    }
}

fn node_id(text: &str) -> Result<NodeId, Status> {
    text.parse().map_err(|_| Status::invalid_argument("not a node id"))
}

async fn forward(mut stream: LogStream, to: mpsc::Sender<Result<LogsReply, Status>>) {
    loop {
        let next = tokio::select! {
            next = stream.next() => next,
            () = to.closed() => return,
        };
        let item = match next {
            None => return,
            Some(Ok(line)) => {
                Ok(LogsReply { at_ms: line.at_ms, stderr: line.stderr, line: line.line, partial: line.partial, gap: line.gap })
            }
            Some(Err(error)) => Err(log_error_to_status(&error)),
        };
        if to.send(item).await.is_err() {
            return;
        }
    }
}
