//! Linearizable reads (ReadIndex).
//!
//! The leader asks a quorum to confirm its role and returns the index of its log. The reading member waits until it has applied
//! that index.

use openraft::ReadPolicy;
use openraft::errors::RaftError;
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::refused::Reason;
use ring_state::State;
use tokio::time::{Instant, timeout_at};

use crate::raft::replica::Replica;
use crate::request::retry::{AttemptError, CurrentLeader, refused};
use crate::transport::peers::Client;
use crate::{ReadError, StoreError};

impl Replica {
    pub(crate) async fn read(&self) -> Result<State, ReadError> {
        let read = self.retry(|deadline| async move {
            let index = self.read_index(deadline).await?;
            if self.wait_for_index(index, deadline).await { Ok(self.view.state()) } else { Err(AttemptError::Retry) }
        });
        read.await.unwrap_or_else(|timeout| Err(ReadError::NoQuorum { missing: timeout.missing }))
    }

    /// Waits until this member has applied `index`. Returns false if the deadline passes first.
    pub(crate) async fn wait_for_index(&self, index: u64, deadline: Instant) -> bool {
        timeout_at(deadline, self.view.applied().wait_for(index)).await.is_ok()
    }

    async fn read_index(&self, deadline: Instant) -> Result<u64, AttemptError<ReadError>> {
        match self.stop_reason() {
            Some(StoreError::Shutdown) => return Err(AttemptError::Permanent(ReadError::Shutdown)),
            Some(error) => return Err(AttemptError::Permanent(error.into())),
            None => {}
        }
        match self.leader() {
            CurrentLeader::Local => self.own_read_index(deadline).await,
            CurrentLeader::Unknown => Err(AttemptError::Retry),
            CurrentLeader::Remote(id, peer) => {
                let call = |mut client: Client, request| async move { client.read_index(request).await };
                let request = Box::pin(self.peers.call_leader((id, &peer), wire::ReadIndexRequest {}, deadline, call));
                let reply = self.while_leading(id, request).await?;
                match reply.result {
                    Some(wire::read_index_reply::Result::Index(index)) => Ok(index),
                    Some(wire::read_index_reply::Result::Refused(_)) | None => Err(AttemptError::Retry),
                }
            }
        }
    }

    pub(crate) async fn own_read_index(&self, deadline: Instant) -> Result<u64, AttemptError<ReadError>> {
        match timeout_at(deadline, self.raft.get_read_linearizer(ReadPolicy::ReadIndex)).await {
            Ok(Ok(linearizer)) => Ok(linearizer.read_log_id().index()),
            Ok(Err(RaftError::Fatal(fatal))) => Err(AttemptError::Permanent(self.fatal(&fatal).into())),
            Ok(Err(RaftError::APIError(error))) => {
                tracing::debug!(%error, "could not confirm that this member is the leader");
                Err(AttemptError::Retry)
            }
            Err(_) => Err(AttemptError::Retry),
        }
    }

    /// Returns the read index to another member, with one attempt. The other member repeats the request if necessary.
    pub(crate) async fn read_index_for(&self) -> wire::ReadIndexReply {
        use wire::read_index_reply::Result as Reply;
        self.peers.commit_urgency.flush_now();
        let index = match self.leader() {
            CurrentLeader::Local => self.own_read_index(Instant::now() + self.config.timing.election_max).await,
            CurrentLeader::Remote(..) | CurrentLeader::Unknown => Err(AttemptError::Retry),
        };
        let result = index.map_or_else(|_| Reply::Refused(refused(Reason::NotLeader, 0, "")), Reply::Index);
        wire::ReadIndexReply { result: Some(result) }
    }
}
