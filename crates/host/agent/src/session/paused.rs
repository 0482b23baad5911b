//! The session with a control node of another data format, or of a halted cluster. It carries heartbeats, which have the same form in
//! all formats.
//!
//! So the node is not lost, and its instances keep running. The ledger keeps each report for a later session.
//!
//! An agent knows each rule of an older view, and reads it like the one on its disk. So it follows the routes and names of an older
//! leader that sends them: that leader moves instances, and counts on it.

use std::convert::Infallible;

use ring_proto::agent::v1::control_message::Message as Theirs;
use ring_proto::agent::v1::{AgentMessage, agent_message};
use ring_types::DataFormat;
use tokio_stream::StreamExt as _;

use super::heartbeats::{Heartbeats, MAX_MISSED_HEARTBEATS};
use super::last_heartbeat::since_boot;
use super::open::{OpenSession, SessionEnd};
use super::views::Views;
use crate::context::Context;
use crate::instance::instances::Instances;

pub(super) async fn run(mut open: OpenSession, context: &Context, instances: &Instances) -> Result<Infallible, SessionEnd> {
    let mut heartbeats = Heartbeats::default();
    let mut views = Views::default();
    let is_older = DataFormat::of(open.welcome.format) < DataFormat::CURRENT;
    let mut ticks = open.heartbeat_ticks();
    loop {
        tokio::select! {
            message = open.inbound.next() => {
                let Some(Ok(message)) = message else {
                    return Err(SessionEnd::Disconnected("the control node closed the session".into()));
                };
                match message.message {
                    Some(Theirs::Heartbeat(reply)) => heartbeats.record_reply(&reply, &context.last_heartbeat),
                    Some(Theirs::Network(update)) if is_older => Views::update_network(context, update)?,
                    Some(Theirs::Ingress(part)) if is_older => views.update_ingress(context, part)?,
                    Some(Theirs::Goodbye(goodbye)) => return Err(SessionEnd::from(goodbye)),
                    _ => {}
                }
            }
            _ = ticks.tick() => {
                if instances.needs_contact() && let Err(error) = context.last_heartbeat.save() {
                    tracing::warn!(%error, "cannot save the time of the last heartbeat");
                }
                let is_answered = heartbeats.unanswered() < MAX_MISSED_HEARTBEATS;
                let message = Some(agent_message::Message::Heartbeat(heartbeats.send(since_boot())));
                if !is_answered || open.outgoing.try_send(AgentMessage { message }).is_err() {
                    return Err(SessionEnd::Disconnected("the control node does not answer heartbeats".into()));
                }
            }
        }
    }
}
