//! Revocations: changes that remove permissions of users, tokens or hosts.
//!
//! Each member checks permissions against its local state. So the leader acknowledges such a change only after all reachable
//! members have applied it.

use std::time::Duration;

use futures::future::join_all;
use openraft::Instant as _;
use ring_proto::raft::v1 as wire;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use crate::raft::replica::Replica;
use crate::raft::types::{Peer, node_id};
use crate::transport::peers::ChannelKind;

/// Longest time to wait for other members. A member that takes longer counts as unreachable.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// A connection may be broken, so the second attempt uses a new one.
const TRIES: usize = 2;

impl Replica {
    /// Waits until all reachable members have applied `index`. The leader calls it before it acknowledges the entry.
    pub(crate) async fn wait_applied(&self, index: u64, deadline: Instant) {
        self.peers.commit_urgency.flush_now();
        let deadline = deadline.min(Instant::now() + MAX_WAIT);
        let others = self.reachable_members();
        let spread = others.iter().map(async |(id, peer)| {
            if timeout_at(deadline, self.has_applied(*id, peer, index)).await != Ok(true) {
                tracing::info!(member = *id, index, "a revocation is acknowledged, but this control node has not applied it");
            }
        });
        join_all(spread).await;
    }

    /// Members that responded within the longest election timeout, or that have never responded to this leader.
    fn reachable_members(&self) -> Vec<(u64, Peer)> {
        let metrics = self.metrics();
        let acked = |id: &u64| metrics.heartbeat.as_ref().and_then(|acks| acks.get(id)).and_then(Option::as_ref);
        let silent = |id: &u64| acked(id).is_some_and(|at| at.elapsed() > self.config.timing.election_max);
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != node_id(self.config.member) && !silent(id));
        others.map(|(id, peer)| (*id, peer.clone())).collect()
    }

    async fn has_applied(&self, id: u64, peer: &Peer, index: u64) -> bool {
        for _ in 0..TRIES {
            match self.request_applied(id, peer, index).await {
                Ok(()) => return true,
                Err(status) => tracing::debug!(member = id, %status, "could not check the applied index"),
            }
            self.peers.disconnect(id, ChannelKind::Control);
        }
        false
    }

    async fn request_applied(&self, id: u64, peer: &Peer, index: u64) -> Result<(), Status> {
        let client = self.peers.client(id, &peer.address, ChannelKind::Control).await;
        let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;
        client.wait_applied(self.peers.addressed_request(id, wire::WaitAppliedRequest { index })).await.map(drop)
    }

    /// Responds when this member has applied an entry.
    pub(crate) async fn wait_applied_for(&self, message: wire::WaitAppliedRequest) -> Result<wire::WaitAppliedReply, Status> {
        if self.wait_for_index(message.index, Instant::now() + MAX_WAIT).await {
            return Ok(wire::WaitAppliedReply {});
        }
        Err(Status::deadline_exceeded(format!("entry {} was not applied in time", message.index)))
    }
}
