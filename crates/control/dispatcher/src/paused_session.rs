//! The session of an agent with another data format, or in a halted cluster. It carries only heartbeats, which have the same form in
//! all formats.
//!
//! So the node is not lost, and keeps its instances. Its agent keeps each report in its ledger for a later session.

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{AgentMessage, ClaimReply, HeartbeatReply, LeaveReply, ReportReply, agent_message};
use ring_types::{DataFormat, Epoch};
use tonic::Streaming;

use super::agent_session::AgentSession;
use super::change_notifier::Topic;
use crate::session_end::SessionEnd;

impl AgentSession {
    pub(super) async fn run_with_other_format(
        &self,
        incoming: Streaming<AgentMessage>,
        epoch: Epoch,
        format: DataFormat,
    ) -> Result<SessionEnd, SessionEnd> {
        let cause =
            format!("this agent has data format {format}, and the cluster has {}: run `ring host upgrade`", DataFormat::CURRENT);
        tracing::warn!(node = %self.node, %format, "the agent has another data format, and only keeps its instances");
        self.run_paused(incoming, epoch, &cause).await
    }

    /// The recovery restarts each control node, which ends this session.
    pub(super) async fn run_halted(&self, incoming: Streaming<AgentMessage>) -> Result<SessionEnd, SessionEnd> {
        let cause = "the cluster has halted: run `ring cluster recover` on a control node";
        // A node that has joined after the copy keeps running too.
        let epoch = self.context.store.local_state().node(self.node).ok_or_else(|| SessionEnd::goodbye(cause))?.epoch;
        self.context.heartbeats.record(self.node, epoch, Vec::new(), None);
        self.run_paused(incoming, epoch, cause).await
    }

    async fn run_paused(
        &self,
        mut incoming: Streaming<AgentMessage>,
        epoch: Epoch,
        cause: &str,
    ) -> Result<SessionEnd, SessionEnd> {
        let context = &self.context;
        let mut changes = context.notifier.subscribe([Topic::Node(self.node)]);
        self.send(Message::Welcome(self.welcome(&context.store.local_state(), epoch))).await?;
        loop {
            self.check_node_active(&context.store.local_state(), epoch)?;
            tokio::select! {
                message = incoming.message() => {
                    let Ok(Some(message)) = message else { return Ok(SessionEnd::Closed) };
                    if let Some(reply) = self.paused_reply(message, epoch, cause) {
                        self.send(reply).await?;
                    }
                }
                Some(_) = changes.next() => {}
                () = context.stop.cancelled() => return Ok(SessionEnd::goodbye("this control node is stopping")),
                // Each answered heartbeat then stands for a contact with the leader, without a further field.
                () = context.heartbeats.wait_leader_lost() => {
                    return Ok(SessionEnd::goodbye("this control node has no contact with a leader"));
                }
            }
        }
    }

    /// An agent that does not compare the formats itself gets the cause as the answer to each request.
    fn paused_reply(&self, message: AgentMessage, epoch: Epoch, cause: &str) -> Option<Message> {
        use agent_message::Message as Incoming;
        let error = cause.to_owned();
        Some(match message.message? {
            Incoming::Heartbeat(heartbeat) => {
                self.context.heartbeats.record(self.node, epoch, Vec::new(), None);
                Message::Heartbeat(HeartbeatReply { sequence: heartbeat.sequence, ..HeartbeatReply::default() })
            }
            Incoming::Claim(request) => Message::Claim(ClaimReply { sequence: request.sequence, error, results: Vec::new() }),
            Incoming::Report(request) => {
                Message::Report(ReportReply { sequence: request.sequence, error, refused: String::new() })
            }
            Incoming::Leave(_) => Message::Leave(LeaveReply { refused: error, ..LeaveReply::default() }),
            _ => return None,
        })
    }
}
