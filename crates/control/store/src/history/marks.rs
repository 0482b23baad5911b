//! A mark names one log entry. An agent keeps the last one that it has received, and shows it in its next session.
//!
//! An index alone proves nothing, because a restored leader uses the same indexes again. Marks are encrypted, so that an agent
//! cannot invent one and halt the cluster. The same holds for its [`Roster`].

use openraft::{EntryPayload, RaftLogReader};
use prost::Message;
use ring_proto::Wire;
use ring_proto::raft::v1 as wire;
use ring_state::Roster;
use ring_types::{ClusterIncarnation, Timestamp};
use tokio::time::Instant;

use crate::raft::replica::Replica;
use crate::request::retry::{AttemptError, CurrentLeader};
use crate::transport::peers::Client;
use crate::{ReadError, is_sealed};

const MARK: &[u8] = b"mark";
const ROSTER: &[u8] = b"roster";

/// How a mark relates to the log of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkCheck {
    /// The log has the entry, or the mark says nothing about this incarnation.
    Fits,
    /// The log no longer reaches back to the entry.
    TooOld,
    /// The cluster has lost the entry, which was committed at this time in this incarnation.
    Lost { at: Timestamp, generation: ClusterIncarnation },
}

/// The checksum covers the time of the entry, so equal commands differ too.
pub(crate) fn mark_of(index: u64, entry: &[u8], at: Timestamp) -> wire::Mark {
    wire::Mark { generation: 0, index, checksum: crc32fast::hash(entry), at: at.0 }
}

impl Replica {
    /// Two clusters can have the same key.
    fn place(&self, purpose: &[u8]) -> Vec<u8> {
        [purpose, &self.config.cluster.0.as_bytes()[..]].concat()
    }

    fn seal_for_agent(&self, purpose: &[u8], message: &impl Message) -> Vec<u8> {
        self.config.cipher.seal(&self.place(purpose), &message.encode_to_vec())
    }

    /// None for a value that this cluster has not written.
    fn open_from_agent<M: Message + Default>(&self, purpose: &[u8], sealed: &[u8]) -> Option<M> {
        let clear = self.config.cipher.open(&self.place(purpose), sealed).ok().filter(|_| is_sealed(sealed))?;
        M::decode(&clear[..]).ok()
    }

    /// Empty until this process has applied a command. The mark of a drill would halt the real cluster.
    pub(crate) fn mark(&self) -> Vec<u8> {
        let Some(mark) = self.view.mark().filter(|_| self.view.state().drill().is_none()) else { return Vec::new() };
        self.seal_for_agent(MARK, &wire::Mark { generation: self.peers.generation.0, ..mark })
    }

    /// Empty in a drill, whose removals must not reach the real cluster.
    pub(crate) fn roster(&self) -> Vec<u8> {
        let state = self.view.state();
        if state.drill().is_some() { Vec::new() } else { self.seal_for_agent(ROSTER, &state.roster().to_wire()) }
    }

    pub(crate) fn open_roster(&self, sealed: &[u8]) -> Option<Roster> {
        Roster::from_wire(self.open_from_agent(ROSTER, sealed)?).ok()
    }

    pub(crate) async fn check_mark(&self, sealed: &[u8]) -> Result<MarkCheck, ReadError> {
        let Some(mark) = self.open_from_agent::<wire::Mark>(MARK, sealed) else { return Ok(MarkCheck::Fits) };
        let generation = ClusterIncarnation(mark.generation);
        let lost = MarkCheck::Lost { at: Timestamp(mark.at), generation };
        if generation != self.peers.generation {
            return Ok(if generation.check_control_node(self.peers.generation).is_ok() { MarkCheck::Fits } else { lost });
        }
        let mut found = self.find_entry(mark).await?;
        if found == Some(false) {
            // This member can lag, or have another history than the others.
            let answer = self.retry(|deadline| self.ask_leader(mark, deadline)).await;
            found = answer.unwrap_or_else(|timeout| Err(ReadError::NoQuorum { missing: timeout.missing }))?;
        }
        Ok(found.map_or(MarkCheck::TooOld, |is_found| if is_found { MarkCheck::Fits } else { lost }))
    }

    async fn ask_leader(&self, mark: wire::Mark, deadline: Instant) -> Result<Option<bool>, AttemptError<ReadError>> {
        let CurrentLeader::Remote(id, peer) = self.leader() else { return self.find_as_leader(mark, deadline).await };
        let call = |mut client: Client, request| async move { client.find_entry(request).await };
        let request = Box::pin(self.peers.call_leader((id, &peer), mark, deadline, call));
        Ok(self.while_leading(id, request).await?.is_found)
    }

    /// The log of a leader has all committed entries, so a quorum only has to confirm the role.
    pub(crate) async fn find_as_leader(
        &self,
        mark: wire::Mark,
        deadline: Instant,
    ) -> Result<Option<bool>, AttemptError<ReadError>> {
        self.own_read_index(deadline).await?;
        self.find_entry(mark).await.map_err(AttemptError::Permanent)
    }

    /// None if the entry at this index was purged.
    async fn find_entry(&self, mark: wire::Mark) -> Result<Option<bool>, ReadError> {
        let mut log = self.log.lock().clone().ok_or(ReadError::Shutdown)?;
        // A failed read has stopped the store.
        let entries = log.try_get_log_entries(mark.index..=mark.index).await.map_err(|_| ReadError::Shutdown)?;
        Ok(match entries.first().map(|entry| &entry.payload) {
            Some(EntryPayload::Normal(command)) => Some(crc32fast::hash(&command.0) == mark.checksum),
            None if log.is_purged(mark.index) => None,
            _ => Some(false),
        })
    }
}
