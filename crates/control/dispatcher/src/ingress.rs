//! Sends the ingress view to an agent.

mod sent_secrets;
mod sent_view;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use ring_ca::certificates::served_pem;
use ring_proto::Wire;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{ControlMessage, IngressPart};
use ring_state::RowKey;
use ring_types::NodeId;
use ring_types::ingress::IngressUpdate;
use tonic::Status;

use self::sent_view::SentView;
use super::change_notifier::{ChangeSet, Topic};
use super::session_context::SessionContext;
use super::session_registry::AgentSender;

/// The shortest time between two updates for one node. Changes in this time share one update.
const UPDATE_INTERVAL: Duration = Duration::from_millis(10);
/// A part ends with the entry that reaches this size.
const PART_BYTES: usize = 64 << 10;
/// The next part waits while the session has this many unsent messages. Otherwise, a large view would delay heartbeat replies
/// until the agent closes the session.
const MAX_QUEUED: usize = 8;
const QUEUE_CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// Sends the complete view and then its changes, until the session ends.
///
/// The local state must contain the registration of this session. The view is then never older than that of an earlier session.
pub(super) async fn send_views(context: Arc<SessionContext>, node: NodeId, out: AgentSender) {
    let mut changes = context.notifier.subscribe([Topic::Ingress(node)]);
    let (mut sent, mut check_certificates) = (SentView::new(node), true);
    loop {
        let context = Arc::clone(&context);
        // The decryption of thousands of keys would block other sessions.
        let computing = tokio::task::spawn_blocking(move || {
            let state = context.store.local_state();
            let update =
                sent.advance(&context.secret, &state, check_certificates, |host| served_pem(&context.secret, &state, host));
            (sent, update.map_or_default(split))
        });
        let Ok((advanced, parts)) = computing.await else {
            // The agent opens a new session.
            let _ = out.send(Err(Status::internal("cannot compute the ingress view"))).await;
            return;
        };
        sent = advanced;
        if !send_parts(&out, parts).await {
            return;
        }
        tokio::time::sleep(UPDATE_INTERVAL).await;
        check_certificates = match changes.next().await {
            Some(ChangeSet::Rows(rows)) => rows.iter().any(|key| matches!(key, RowKey::Certificate(_))),
            Some(ChangeSet::All) => true,
            None => return,
        };
    }
}

fn split(mut update: IngressUpdate) -> Vec<IngressPart> {
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for entry in std::mem::take(&mut update.entries) {
        if bytes >= PART_BYTES {
            let full = IngressUpdate { entries: std::mem::take(&mut update.entries), ..IngressUpdate::default() };
            parts.push(IngressPart { update: Some(full.to_wire()), more: true });
            bytes = 0;
        }
        bytes += entry.encode().len();
        update.entries.push(entry);
    }
    parts.push(IngressPart { update: Some(update.to_wire()), more: false });
    parts
}

/// Returns false if the session has ended.
async fn send_parts(out: &AgentSender, parts: Vec<IngressPart>) -> bool {
    for part in parts {
        let more = part.more;
        if out.send(Ok(ControlMessage { message: Some(Message::Ingress(part)) })).await.is_err() {
            return false;
        }
        while more && !out.is_closed() && out.max_capacity() - out.capacity() >= MAX_QUEUED {
            tokio::time::sleep(QUEUE_CHECK_INTERVAL).await;
        }
    }
    true
}
