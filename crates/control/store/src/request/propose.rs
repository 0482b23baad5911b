//! Proposals: commands on their way into the log, directly or through the leader.

use bytes::Bytes;
use futures::future::join_all;
use openraft::errors::ClientWriteError;
use ring_proto::Wire;
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::refused::Reason;
use ring_state::{Command, Entry, Reply};
use ring_types::{RequestId, Revision, Timestamp};
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use uuid::Uuid;

use crate::raft::replica::Replica;
use crate::raft::types::{EncodedEntry, Peer};
use crate::request::retry::{AttemptError, CurrentLeader, refused};
use crate::{Committed, ProposeError, StoreError};

/// Largest size of a log entry in bytes.
pub(crate) const ENTRY_LIMIT: usize = 8 << 20;
/// How often a command can be forwarded.
const MAX_HOPS: u32 = 2;

type ProposeResult = Result<Committed, AttemptError<ProposeError>>;

/// Rejects an entry that exceeds the size limit.
fn check_size(size: usize) -> Result<(), AttemptError<ProposeError>> {
    let too_large = ProposeError::TooLarge { size, limit: ENTRY_LIMIT };
    if size > ENTRY_LIMIT { Err(AttemptError::Permanent(too_large)) } else { Ok(()) }
}

impl Replica {
    pub(crate) async fn propose(&self, request: RequestId, command: Command) -> Result<Committed, ProposeError> {
        let committed = self.retry(|deadline| self.try_propose(request, &command, 0, deadline)).await;
        match committed {
            Ok(result) => {
                let committed = result?;
                // Wait until this member has applied the command, so that the caller can read its own write.
                self.wait_for_index(committed.revision.0, Instant::now() + self.config.retry_timeout).await;
                Ok(committed)
            }
            Err(timeout) if timeout.uncertain => Err(ProposeError::Unknown { missing: timeout.missing }),
            Err(timeout) => Err(ProposeError::NoQuorum { missing: timeout.missing }),
        }
    }

    async fn try_propose(&self, request: RequestId, command: &Command, hops: u32, deadline: Instant) -> ProposeResult {
        if let Some(error) = self.stop_reason() {
            return Err(AttemptError::Permanent(stopped(error)));
        }
        match self.leader() {
            CurrentLeader::Local => self.write(request, command, deadline).await,
            // Boxed, so that the future of each write on the leader stays small.
            CurrentLeader::Remote(id, peer) if hops < MAX_HOPS => {
                self.while_leading(id, Box::pin(self.forward((id, &peer), request, command, hops + 1, deadline))).await
            }
            CurrentLeader::Remote(..) | CurrentLeader::Unknown => Err(AttemptError::Retry),
        }
    }

    async fn forward(
        &self,
        leader: (u64, &Peer),
        request: RequestId,
        command: &Command,
        hops: u32,
        deadline: Instant,
    ) -> ProposeResult {
        let encoded = command.encode();
        check_size(encoded.len())?;
        let message =
            wire::ProposeRequest { request: Bytes::copy_from_slice(request.0.as_bytes()), command: encoded.into(), hops };
        // Such a change waits for other members. A separate message keeps it from delaying other commands.
        let sent = if command.revokes_access() {
            Box::pin(self.forwarder.send_alone(leader, message, deadline)).await
        } else {
            self.forwarder.send(leader, message, deadline).await
        };
        convert_reply(sent?)
    }

    /// Writes a log entry as the leader.
    async fn write(&self, request: RequestId, command: &Command, deadline: Instant) -> ProposeResult {
        let access = command.revokes_access();
        let entry = Entry { at: self.now(), request, command: command.clone() }.encode();
        check_size(entry.len())?;
        let written = timeout_at(deadline, self.writes.write(EncodedEntry(entry.into()))).await;
        match written.map_err(|_| AttemptError::Uncertain)? {
            Ok(Ok(applied)) => {
                if access {
                    Box::pin(self.wait_applied(applied.log_id.index, deadline)).await;
                }
                applied.response.0.ok_or(AttemptError::Uncertain)
            }
            Err(fatal) => Err(AttemptError::Permanent(stopped(self.fatal(&fatal)))),
            Ok(Err(ClientWriteError::LogEntryDiscarded(_))) => Err(AttemptError::Uncertain),
            Ok(Err(error)) => {
                tracing::debug!(%error, "this member could not write the command");
                Err(AttemptError::Retry)
            }
        }
    }

    /// The time of the cluster. It is never before the latest log entry.
    pub(crate) fn now(&self) -> Timestamp {
        self.time.now(self.view.clock())
    }

    /// Handles commands that another member forwarded in one message. An invalid command is rejected without affecting the
    /// others.
    pub(crate) async fn propose_many_for(&self, message: wire::ProposeManyRequest) -> wire::ProposeManyReply {
        let one = async |request| {
            let reply = self.propose_for(request).await;
            reply.unwrap_or_else(|status| {
                let refused = refused(Reason::Uncertain, 0, status.message());
                wire::ProposeReply { result: Some(wire::propose_reply::Result::Refused(refused)) }
            })
        };
        wire::ProposeManyReply { replies: join_all(message.requests.into_iter().map(one)).await }
    }

    /// Handles a forwarded command with one attempt. The sender repeats it if necessary.
    pub(crate) async fn propose_for(&self, message: wire::ProposeRequest) -> Result<wire::ProposeReply, Status> {
        let invalid = |e: &dyn ToString| Status::invalid_argument(e.to_string());
        let request = Uuid::from_slice(&message.request).map(RequestId).map_err(|e| invalid(&e))?;
        let command = Command::decode(&message.command).map_err(|e| invalid(&e))?;
        let deadline = Instant::now() + self.config.retry_timeout;
        self.peers.commit_urgency.flush_now();
        let result = match self.try_propose(request, &command, message.hops, deadline).await {
            Ok(done) => {
                wire::propose_reply::Result::Done(wire::Done { revision: done.revision.0, reply: done.reply.encode().into() })
            }
            Err(failed) => wire::propose_reply::Result::Refused(match failed {
                AttemptError::Retry => refused(Reason::NotLeader, 0, ""),
                AttemptError::Permanent(ProposeError::TooLarge { size, .. }) => refused(Reason::TooLarge, size as u64, ""),
                AttemptError::Uncertain => refused(Reason::Uncertain, 0, ""),
                AttemptError::Permanent(error) => refused(Reason::Stopped, 0, error),
            }),
        };
        Ok(wire::ProposeReply { result: Some(result) })
    }
}

/// Converts the reply of the leader.
fn convert_reply(reply: wire::ProposeReply) -> ProposeResult {
    match reply.result {
        Some(wire::propose_reply::Result::Done(done)) => {
            let reply = Reply::decode(&done.reply).map_err(|_| AttemptError::Uncertain)?;
            Ok(Committed { revision: Revision(done.revision), reply })
        }
        Some(wire::propose_reply::Result::Refused(refused)) => Err(match refused.reason() {
            Reason::TooLarge => {
                AttemptError::Permanent(ProposeError::TooLarge { size: refused.detail as usize, limit: ENTRY_LIMIT })
            }
            Reason::NotLeader => AttemptError::Retry,
            _ => AttemptError::Uncertain,
        }),
        None => Err(AttemptError::Uncertain),
    }
}

fn stopped(error: StoreError) -> ProposeError {
    match error {
        StoreError::Shutdown => ProposeError::Shutdown,
        error => ProposeError::Storage(error),
    }
}
