//! Requests to the leader, repeated until they succeed, fail permanently or reach their deadline.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::refused::Reason;
use ring_support::jitter;
use ring_types::Backoff;
use tokio::time::{Instant, sleep_until};

use crate::raft::replica::Replica;
use crate::raft::types::{Peer, node_id};
use crate::transport::peers::{ChannelKind, Client, Peers, was_not_received};
use crate::{MissingMember, StoreError};

const PAUSES: Backoff = Backoff::millis(10, 250);
/// Least remaining time for another attempt.
const SHORTEST_TRY: Duration = Duration::from_millis(100);

/// Why an attempt failed.
pub(crate) enum AttemptError<E> {
    /// The request had no effect. It can be repeated.
    Retry,
    /// The request may have had an effect.
    Uncertain,
    /// Every further attempt would fail in the same way.
    Permanent(E),
}

/// The leader, as far as this member knows.
pub(crate) enum CurrentLeader {
    Local,
    Remote(u64, Peer),
    Unknown,
}

/// The deadline was reached.
pub(crate) struct RetryTimeout {
    /// An attempt may have had an effect.
    pub(crate) uncertain: bool,
    /// Members that do not respond.
    pub(crate) missing: Vec<MissingMember>,
}

impl Replica {
    pub(crate) fn leader(&self) -> CurrentLeader {
        // This runs for each read and write, so it copies only the address of the leader.
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        match metrics.current_leader {
            Some(id) if id == node_id(self.config.member) => CurrentLeader::Local,
            Some(id) => match metrics.membership_config.get_node(&id) {
                Some(peer) => CurrentLeader::Remote(id, peer.clone()),
                None => CurrentLeader::Unknown,
            },
            None => CurrentLeader::Unknown,
        }
    }

    /// Repeats `attempt` until it succeeds, fails permanently or reaches the deadline. `attempt` receives the deadline.
    pub(crate) async fn retry<T, E, F>(&self, mut attempt: impl FnMut(Instant) -> F) -> Result<Result<T, E>, RetryTimeout>
    where
        F: Future<Output = Result<T, AttemptError<E>>>,
    {
        let deadline = Instant::now() + self.config.retry_timeout;
        let (mut pauses, mut uncertain) = (PAUSES, false);
        let mut leadership = self.leadership.clone();
        loop {
            match attempt(deadline).await {
                Ok(done) => return Ok(Ok(done)),
                Err(AttemptError::Permanent(error)) => return Ok(Err(error)),
                Err(AttemptError::Uncertain) => uncertain = true,
                Err(AttemptError::Retry) => {}
            }
            let now = Instant::now();
            let wait = jitter(pauses.next_delay());
            // An attempt without enough time would only make the result uncertain.
            if now + wait + SHORTEST_TRY >= deadline {
                let missing = Box::pin(async { self.peers.unresponsive_voters(&self.metrics()).await }).await;
                return Err(RetryTimeout { uncertain, missing });
            }
            tokio::select! {
                // Retry immediately when a new leader is elected, but not when the leader is lost.
                _ = leadership.wait_for(|l| l.leader.is_some()), if self.leadership.borrow().leader.is_none() => {}
                () = sleep_until(now + wait) => {}
            }
        }
    }

    /// Abandons a request to `leader` when another member leads. A failed host closes no connection, so the request would wait
    /// until its deadline.
    pub(crate) async fn while_leading<T, E>(
        &self,
        leader: u64,
        request: impl Future<Output = Result<T, AttemptError<E>>>,
    ) -> Result<T, AttemptError<E>> {
        let mut leadership = self.leadership.clone();
        // This channel can still name the predecessor of `leader`.
        let term = self.raft.server_metrics().borrow_watched().vote.leader_id.term;
        tokio::select! {
            biased;
            result = request => result,
            _ = leadership.wait_for(|now| now.term >= term && now.leader.is_some_and(|id| node_id(id) != leader)) => Err(AttemptError::Uncertain),
        }
    }

    /// Why the store stopped, if it has stopped.
    pub(crate) fn stop_reason(&self) -> Option<StoreError> {
        self.failure.get().or_else(|| self.stopping().then_some(StoreError::Shutdown))
    }
}

impl Peers {
    /// Sends one request to the leader.
    pub(crate) async fn call_leader<T, R, E, F>(
        &self,
        (id, peer): (u64, &Peer),
        message: T,
        deadline: Instant,
        call: impl FnOnce(Client, tonic::Request<T>) -> F,
    ) -> Result<R, AttemptError<E>>
    where
        F: Future<Output = Result<tonic::Response<R>, tonic::Status>>,
    {
        let left = deadline.saturating_duration_since(Instant::now());
        let mut request = self.addressed_request(id, message);
        request.set_timeout(left);
        let sent = async {
            let client = self.client(id, &peer.address, ChannelKind::Forward).await.map_err(|_| AttemptError::Retry)?;
            call(client, request).await.map_err(|status| {
                tracing::debug!(leader = id, %status, "a request to the leader failed");
                if status.code() == tonic::Code::Unavailable {
                    self.disconnect(id, ChannelKind::Forward);
                }
                if was_not_received(&status) { AttemptError::Retry } else { AttemptError::Uncertain }
            })
        };
        match tokio::time::timeout(left, sent).await {
            Ok(result) => result.map(tonic::Response::into_inner),
            Err(_) => Err(AttemptError::Uncertain),
        }
    }
}

/// A rejection for the reply to another member.
pub(crate) fn refused(reason: Reason, detail: u64, message: impl ToString) -> wire::Refused {
    wire::Refused { reason: reason.into(), detail, message: message.to_string() }
}
