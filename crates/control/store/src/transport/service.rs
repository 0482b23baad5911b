//! The Raft service for requests of other members.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::ready;
use futures::{Stream, StreamExt};
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{TransferLeaderError, TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::type_config::alias::SnapshotOf;
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::raft_service_server::RaftService;
use ring_types::{DataFormat, MemberId};
use tokio::fs::File;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status, Streaming};

use crate::StoreError;
use crate::raft::codec::{CodecError, log_id_from, log_id_to, vote_from, vote_request_from, vote_to};
use crate::raft::dead_leader::LeaderConnection;
use crate::raft::replica::Replica;
use crate::raft::types::{Types, Vote};
use crate::snapshot::{SnapshotFile, read_snapshot};
use crate::transport::network::{append_from, append_reply};

/// Longest time between two parts of a received snapshot.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// The member in the certificate of the caller. The server adds it to the extensions of a request. The headers must name the same
/// member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerMember(pub MemberId);

/// The Raft service of a store.
#[derive(Clone)]
pub struct RaftEndpoint {
    replica: Arc<Replica>,
    // Only one snapshot is received at a time.
    receiving: Arc<tokio::sync::Mutex<()>>,
}

type Reply<T> = Result<Response<T>, Status>;

impl RaftEndpoint {
    pub(crate) fn new(replica: Arc<Replica>) -> Self {
        Self { replica, receiving: Arc::default() }
    }

    fn check_request<T>(&self, request: Request<T>) -> Result<T, Status> {
        self.check_incarnation(&request, false);
        let from = self.replica.peers.check_headers(request.metadata())?;
        check_sender(from, request)
    }

    fn check_incarnation<T>(&self, request: &Request<T>, is_from_leader: bool) {
        if let Some(generation) = self.replica.peers.later_incarnation(request.metadata(), is_from_leader) {
            self.replica.failure.report(StoreError::Superseded { generation });
        }
    }

    fn read_vote_request(&self, request: Request<wire::VoteRequest>) -> Result<VoteRequest<Types>, Status> {
        vote_request_from(self.check_election(request)?).map_err(|e| malformed(&e))
    }

    fn check_election<T>(&self, request: Request<T>) -> Result<T, Status> {
        let message = self.check_request(request)?;
        if self.replica.abstains() {
            return Err(Status::failed_precondition("this control node has lost entries, and votes when it has them again"));
        }
        Ok(message)
    }

    async fn receive(&self, stream: &mut Streaming<wire::SnapshotPiece>, path: PathBuf) -> Result<Vote, Status> {
        use wire::snapshot_piece::Piece;
        let Some(Piece::Opening(opening)) = next_piece(stream).await? else {
            return Err(Status::invalid_argument("a snapshot has to start with its opening"));
        };
        let mut file = File::create(&path).await?;
        let mut bytes = 0;
        while let Some(piece) = next_piece(stream).await? {
            let Piece::Data(data) = piece else { return Err(Status::invalid_argument("a snapshot can have only one opening")) };
            bytes += data.len() as u64;
            file.write_all(&data).await?;
        }
        if bytes != opening.bytes {
            return Err(Status::data_loss(format!("the snapshot has {} bytes, but {bytes} were received", opening.bytes)));
        }
        file.sync_all().await?;
        vote_from(opening.vote).map_err(|e| malformed(&e))
    }

    /// Receives and installs a snapshot. The state changes only if the file is complete and comes from this cluster and its
    /// current leader.
    async fn install(&self, stream: &mut Streaming<wire::SnapshotPiece>, path: PathBuf) -> Result<Vote, Status> {
        let vote = self.receive(stream, path.clone()).await?;
        let (cluster, cipher) = (self.replica.snapshots.cluster(), self.replica.snapshots.cipher.clone());
        let checked = tokio::task::spawn_blocking(move || {
            let file = SnapshotFile::open(path).map_err(|e| Status::internal(e.to_string()))?;
            let header = read_snapshot(&file, cluster, |key, row| crate::disk::row::read_row(&cipher, key, row).map(drop));
            header.map(|header| (header, file)).map_err(|e| Status::data_loss(e.to_string()))
        });
        let (header, file) = checked.await.map_err(|e| Status::internal(e.to_string()))??;
        if header.last_log.is_none_or(|last| last.leader_id.term > vote.leader_id.term) {
            return Err(Status::invalid_argument("the snapshot has a later term than its sender"));
        }
        self.replica.check_leader_log(&vote, header.last_log.into_iter())?;
        let snapshot = SnapshotOf::<Types, _> { meta: header.meta(), snapshot: file };
        let response = self.replica.raft.install_full_snapshot(vote, snapshot).await.map_err(|e| stopped(&e))?;
        Ok(response.vote)
    }
}

fn check_sender<T>(from: MemberId, request: Request<T>) -> Result<T, Status> {
    match request.extensions().get::<PeerMember>() {
        Some(PeerMember(known)) if *known != from => {
            Err(Status::permission_denied(format!("the certificate belongs to control node {known}, not to {from}")))
        }
        _ => Ok(request.into_inner()),
    }
}

async fn next_piece(stream: &mut Streaming<wire::SnapshotPiece>) -> Result<Option<wire::snapshot_piece::Piece>, Status> {
    match timeout(PIECE_TIMEOUT, stream.message()).await {
        Ok(message) => Ok(message?.and_then(|m| m.piece)),
        Err(_) => Err(Status::deadline_exceeded("no part of the snapshot arrived in time")),
    }
}

fn malformed(error: &CodecError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopped(error: &Fatal<Types>) -> Status {
    Status::unavailable(format!("this control node has stopped: {error}"))
}

fn unwrapped<T>(result: Result<T, RaftError<Types>>) -> Result<T, Status> {
    result.map_err(|error| match error {
        RaftError::Fatal(error) => stopped(&error),
        RaftError::APIError(never) => match never {},
    })
}

fn vote_reply(response: &VoteResponse<Types>) -> Response<wire::VoteReply> {
    Response::new(wire::VoteReply {
        vote: Some(vote_to(&response.vote)),
        granted: response.vote_granted,
        last_log: response.last_log_id.as_ref().map(log_id_to),
    })
}

#[tonic::async_trait]
impl RaftService for RaftEndpoint {
    type AppendStreamStream = Pin<Box<dyn Stream<Item = Result<wire::AppendReply, Status>> + Send>>;

    async fn append_stream(&self, request: Request<Streaming<wire::AppendRequest>>) -> Reply<Self::AppendStreamStream> {
        let connection = LeaderConnection(Arc::clone(&self.replica.leader_contact));
        let replica = Arc::clone(&self.replica);
        let requests = self.check_request(request)?.scan(connection, move |connection, message| {
            let message = message.inspect(|_| connection.0.record_message());
            let read = message.map_err(|e| e.to_string()).and_then(|m| append_from(m).map_err(|e| e.to_string()));
            let read = read.and_then(|rpc| replica.check_append(&rpc).map(|()| rpc).map_err(|e| e.to_string()));
            ready(read.inspect_err(|error| tracing::debug!(%error, "an append stream has ended")).ok())
        });
        let results = self.replica.raft.stream_append(requests);
        let replies = results.map(|result| result.map(|r| append_reply(&r)).map_err(|e| stopped(&e)));
        Ok(Response::new(Box::pin(replies)))
    }

    async fn append(&self, request: Request<wire::AppendRequest>) -> Reply<wire::AppendReply> {
        self.check_incarnation(&request, true);
        let rpc = append_from(self.check_request(request)?).map_err(|e| malformed(&e))?;
        self.replica.check_append(&rpc)?;
        self.replica.leader_contact.record_message();
        Ok(Response::new(append_reply(&unwrapped(self.replica.raft.append_entries(rpc).await)?)))
    }

    async fn vote(&self, request: Request<wire::VoteRequest>) -> Reply<wire::VoteReply> {
        let rpc = self.read_vote_request(request)?;
        Ok(vote_reply(&unwrapped(self.replica.raft.vote(rpc).await)?))
    }

    async fn pre_vote(&self, request: Request<wire::VoteRequest>) -> Reply<wire::VoteReply> {
        let rpc = self.read_vote_request(request)?;
        Ok(vote_reply(&unwrapped(self.replica.raft.pre_vote(rpc).await)?))
    }

    async fn transfer_leader(&self, request: Request<wire::TransferRequest>) -> Reply<wire::TransferReply> {
        use wire::transfer_reply::{LogBehind, Refused};
        let message = self.check_election(request)?;
        let from = vote_from(message.from).map_err(|e| malformed(&e))?;
        let rpc = TransferLeaderRequest::new(from, message.to, message.last_log.map(log_id_from));
        let result = self.replica.raft.handle_transfer_leader(rpc).await.map_err(|e| stopped(&e))?;
        let refused = result.err().map(|error| match error {
            TransferLeaderError::VoteChanged { actual, .. } => Refused::VoteChanged(vote_to(&actual)),
            TransferLeaderError::LogNotFlushed { expected, actual } => Refused::LogBehind(LogBehind {
                expected: expected.as_ref().map(log_id_to),
                actual: actual.as_ref().map(log_id_to),
            }),
        });
        Ok(Response::new(wire::TransferReply { refused }))
    }

    async fn snapshot(&self, request: Request<Streaming<wire::SnapshotPiece>>) -> Reply<wire::SnapshotReply> {
        let mut stream = self.check_request(request)?;
        let _one = self.receiving.lock().await;
        let path = self.replica.snapshots.temporary();
        let installed = self.install(&mut stream, path.clone()).await;
        // An installed snapshot has another name now. Any other file is useless.
        drop(tokio::fs::remove_file(path).await);
        let vote = installed.inspect_err(|status| tracing::warn!(%status, "could not install a snapshot"))?;
        Ok(Response::new(wire::SnapshotReply { vote: Some(vote_to(&vote)) }))
    }

    async fn propose(&self, request: Request<wire::ProposeRequest>) -> Reply<wire::ProposeReply> {
        let message = self.check_request(request)?;
        Ok(Response::new(self.replica.propose_for(message).await?))
    }

    async fn propose_many(&self, request: Request<wire::ProposeManyRequest>) -> Reply<wire::ProposeManyReply> {
        let message = self.check_request(request)?;
        Ok(Response::new(self.replica.propose_many_for(message).await))
    }

    async fn wait_applied(&self, request: Request<wire::WaitAppliedRequest>) -> Reply<wire::WaitAppliedReply> {
        let message = self.check_request(request)?;
        Ok(Response::new(self.replica.wait_applied_for(message).await?))
    }

    async fn read_index(&self, request: Request<wire::ReadIndexRequest>) -> Reply<wire::ReadIndexReply> {
        self.check_request(request)?;
        Ok(Response::new(self.replica.read_index_for().await))
    }

    async fn change_members(&self, request: Request<wire::ChangeMembersRequest>) -> Reply<wire::ChangeMembersReply> {
        let message = self.check_request(request)?;
        Ok(Response::new(self.replica.change_members_for(message).await?))
    }

    async fn find_entry(&self, request: Request<wire::Mark>) -> Reply<wire::FindEntryReply> {
        let deadline = Instant::now() + self.replica.config.timing.election_max;
        let found = self.replica.find_as_leader(self.check_request(request)?, deadline).await;
        let is_found = found.map_err(|_| Status::failed_precondition("this control node is not the leader"))?;
        Ok(Response::new(wire::FindEntryReply { is_found }))
    }

    async fn compare(&self, request: Request<wire::CompareRequest>) -> Reply<wire::CompareReply> {
        self.check_request(request)?;
        Ok(Response::new(self.replica.own_digests()))
    }

    async fn ping(&self, request: Request<wire::PingRequest>) -> Reply<wire::PingReply> {
        check_sender(self.replica.peers.check_ping_headers(request.metadata())?, request)?;
        Ok(Response::new(wire::PingReply {
            member: self.replica.config.member.0,
            format: DataFormat::CURRENT.0,
            voter: Some(self.replica.voter_status()),
        }))
    }
}
