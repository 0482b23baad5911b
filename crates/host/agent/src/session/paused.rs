//! The session with a control node of another data format. It carries only heartbeats, which have the same form in all formats.
//!
//! So the node is not lost, and its instances keep running. The ledger keeps each report for a later session.

use ring_proto::agent::v1::control_message::Message as Theirs;
use ring_proto::agent::v1::{AgentMessage, agent_message};
use tokio_stream::StreamExt as _;

use super::heartbeats::{Heartbeats, MAX_MISSED_HEARTBEATS};
use super::last_heartbeat::since_boot;
use super::open::{OpenSession, SessionEnd};
use crate::context::Context;
use crate::instance::instances::Instances;

pub(super) async fn run(mut open: OpenSession, context: &Context, instances: &Instances) -> SessionEnd {
    let mut heartbeats = Heartbeats::default();
    let mut ticks = open.heartbeat_ticks();
    loop {
        tokio::select! {
            message = open.inbound.next() => match message {
                Some(Ok(message)) => match message.message {
                    Some(Theirs::Heartbeat(reply)) => heartbeats.record_reply(reply, &context.last_heartbeat),
                    Some(Theirs::Goodbye(goodbye)) => return SessionEnd::from(goodbye),
                    _ => {}
                },
                Some(Err(_)) | None => return SessionEnd::Disconnected("the control node closed the session".into()),
            },
            _ = ticks.tick() => {
                if instances.needs_contact() && let Err(error) = context.last_heartbeat.save() {
                    tracing::warn!(%error, "cannot save the time of the last heartbeat");
                }
                let is_answered = heartbeats.unanswered() < MAX_MISSED_HEARTBEATS;
                let message = Some(agent_message::Message::Heartbeat(heartbeats.send(since_boot())));
                if !is_answered || open.outgoing.try_send(AgentMessage { message }).is_err() {
                    return SessionEnd::Disconnected("the control node does not answer heartbeats".into());
                }
            }
        }
    }
}
