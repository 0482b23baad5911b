//! The connection of openraft to other members.

use std::future::Future;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use ring_proto::raft::v1 as wire;
use tokio::time::timeout;
use tokio_util::sync::DropGuard;
use tonic::{Code, Status, Streaming};

use crate::raft::codec::{self, CodecError, log_id_from, log_id_to, vote_from, vote_to};
use crate::raft::types::{LogId, Peer, Types, Vote};
use crate::snapshot::SnapshotFile;
use crate::transport::append_stream::{Window, append_requests};
use crate::transport::peers::{ChannelKind, Client, Peers};

/// Size of one part of a snapshot.
const PIECE_BYTES: usize = 1 << 20;
/// Base time limit for sending a snapshot. Each [`PIECE_BYTES`] adds one second.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_mins(1);

type RpcError = RPCError<Types>;

/// Creates the connections to other members.
pub(crate) struct Network {
    pub(crate) me: u64,
    pub(crate) peers: Arc<Peers>,
    /// Time without a response after which a stream with pending requests fails.
    pub(crate) reply_timeout: Duration,
}

impl Network {
    fn link(&self, target: u64, peer: &Peer, channel_kind: ChannelKind) -> PeerConnection {
        PeerConnection {
            me: self.me,
            peers: Arc::clone(&self.peers),
            target,
            address: peer.address.clone(),
            channel_kind,
            reply_timeout: self.reply_timeout,
        }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerConnection;

    async fn new_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.link(target, peer, ChannelKind::Append)
    }

    async fn new_heartbeat_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.link(target, peer, ChannelKind::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.link(target, peer, ChannelKind::Snapshot)
    }
}

/// A connection to one member for one purpose.
pub(crate) struct PeerConnection {
    me: u64,
    peers: Arc<Peers>,
    target: u64,
    address: String,
    channel_kind: ChannelKind,
    reply_timeout: Duration,
}

impl PeerConnection {
    async fn client(&self, channel_kind: ChannelKind) -> Result<Client, RpcError> {
        self.peers.client(self.target, &self.address, channel_kind).await.map_err(|e| Unreachable::new(&e).into())
    }

    fn timeout_error(&self, action: RPCTypes, timeout: Duration) -> RpcError {
        Timeout { action, id: self.me, target: self.target, timeout }.into()
    }

    /// All errors except timeouts become `Unreachable`, so that openraft waits before it retries.
    fn request_error(&self, channel_kind: ChannelKind, status: &Status) -> RpcError {
        if status.code() == Code::Unavailable {
            self.peers.disconnect(self.target, channel_kind);
        }
        Unreachable::new(status).into()
    }

    /// One request with a time limit that includes the connection setup.
    async fn call<T>(
        &self,
        channel_kind: ChannelKind,
        action: RPCTypes,
        within: Duration,
        call: impl AsyncFnOnce(Client) -> Result<tonic::Response<T>, Status>,
    ) -> Result<T, RpcError> {
        let called = async {
            let client = self.client(channel_kind).await?;
            call(client).await.map(tonic::Response::into_inner).map_err(|status| self.request_error(channel_kind, &status))
        };
        timeout(within, called).await.unwrap_or_else(|_| Err(self.timeout_error(action, within)))
    }

    /// Requests a vote. It always uses the control channel.
    async fn request_vote(&self, rpc: VoteRequest<Types>, within: Duration, pre: bool) -> Result<VoteResponse<Types>, RpcError> {
        let message = self.peers.addressed_request(self.target, codec::vote_request_to(&rpc));
        let call = async move |mut client: Client| if pre { client.pre_vote(message).await } else { client.vote(message).await };
        let reply = self.call(ChannelKind::Control, RPCTypes::Vote, within, call).await?;
        let vote = vote_from(reply.vote).map_err(unreadable)?;
        Ok(VoteResponse::new(vote, reply.last_log.map(log_id_from), reply.granted))
    }

    async fn open_stream<S>(&self, open: Arc<Window>, input: S) -> Result<Streaming<wire::AppendReply>, RpcError>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let requests = append_requests(input, open, Arc::clone(&self.peers.commit_urgency)).map(|rpc| append_to(&rpc));
        let message = self.peers.addressed_request(self.target, requests);
        let call = async move |mut client: Client| client.append_stream(message).await;
        self.call(self.channel_kind, RPCTypes::AppendEntries, self.reply_timeout, call).await
    }

    /// The next reply of a stream. Missing replies are an error only while requests are pending.
    async fn next_reply(&self, open: &mut OpenStream) -> Option<Result<AppendResult<Types>, RpcError>> {
        loop {
            match timeout(self.reply_timeout, open.replies.next()).await {
                Ok(None) => {
                    // The stream ended without an error. Connect again, because the member may have restarted.
                    if open.window.sent() > open.received {
                        self.peers.disconnect(self.target, self.channel_kind);
                    }
                    return None;
                }
                Ok(Some(Ok(reply))) => {
                    open.received += 1;
                    open.window.answered();
                    return Some(self.read_append_reply(reply));
                }
                Ok(Some(Err(status))) => return Some(Err(self.request_error(self.channel_kind, &status))),
                Err(_) if open.window.sent() == open.received => {}
                Err(_) => return Some(Err(self.timeout_error(RPCTypes::AppendEntries, self.reply_timeout))),
            }
        }
    }

    fn read_append_reply(&self, reply: wire::AppendReply) -> Result<AppendResult<Types>, RpcError> {
        Ok(match append_result(reply).map_err(unreadable)? {
            // This member has forgotten its campaign in that term, so it runs from an old copy. openraft steps down only for the
            // vote of another member.
            Err(AppendError::HigherVote(vote)) if vote.leader_id.voted_for == self.me => {
                Err(AppendError::HigherVote(Vote::new(vote.leader_id.term, self.target)))
            }
            result => result,
        })
    }

    async fn send_snapshot(&self, vote: &Vote, file: SnapshotFile) -> Result<SnapshotResponse<Types>, RpcError> {
        let within = SNAPSHOT_TIMEOUT + Duration::from_secs(file.bytes / PIECE_BYTES as u64);
        let message = self.peers.addressed_request(self.target, pieces(vote, file));
        let call = async move |mut client: Client| client.snapshot(message).await;
        let reply = self.call(ChannelKind::Snapshot, RPCTypes::InstallSnapshot, within, call).await?;
        Ok(SnapshotResponse::new(vote_from(reply.vote).map_err(unreadable)?))
    }
}

struct OpenStream {
    replies: Streaming<wire::AppendReply>,
    window: Arc<Window>,
    received: u64,
    _reader: DropGuard,
}

fn unreadable(error: CodecError) -> RpcError {
    Unreachable::new(&error).into()
}

pub(crate) fn append_to(rpc: &AppendEntriesRequest<Types>) -> wire::AppendRequest {
    wire::AppendRequest {
        vote: Some(vote_to(&rpc.vote)),
        previous: rpc.prev_log_id.as_ref().map(log_id_to),
        entries: rpc.entries.iter().map(codec::entry_to).collect(),
        committed: rpc.leader_commit.as_ref().map(log_id_to),
    }
}

pub(crate) fn append_from(message: wire::AppendRequest) -> Result<AppendEntriesRequest<Types>, CodecError> {
    Ok(AppendEntriesRequest {
        vote: vote_from(message.vote)?,
        prev_log_id: message.previous.map(log_id_from),
        entries: message.entries.into_iter().map(codec::entry_from).collect::<Result<_, _>>()?,
        leader_commit: message.committed.map(log_id_from),
    })
}

fn matched(id: Option<&LogId>) -> wire::append_reply::Matched {
    wire::append_reply::Matched { log_id: id.map(log_id_to) }
}

pub(crate) fn append_reply(result: &AppendResult<Types>) -> wire::AppendReply {
    use wire::append_reply::Result as Reply;
    let result = match result {
        Ok(id) => Reply::Matched(matched(id.as_ref())),
        Err(AppendError::Conflict { log_id, hint: _ }) => Reply::Conflict(matched(Some(log_id))),
        Err(AppendError::HigherVote(vote)) => Reply::HigherVote(vote_to(vote)),
    };
    wire::AppendReply { result: Some(result) }
}

fn append_result(reply: wire::AppendReply) -> Result<AppendResult<Types>, CodecError> {
    use wire::append_reply::Result as Reply;
    Ok(match reply.result.ok_or(CodecError::Missing("the result of an append request"))? {
        Reply::Matched(matched) => Ok(matched.log_id.map(log_id_from)),
        Reply::Conflict(at) => {
            let id = at.log_id.ok_or(CodecError::Missing("the position of a conflict"))?;
            Err(AppendError::Conflict { log_id: log_id_from(id), hint: None })
        }
        Reply::HigherVote(vote) => Err(AppendError::HigherVote(vote_from(Some(vote))?)),
    })
}

fn pieces(vote: &Vote, file: SnapshotFile) -> impl Stream<Item = wire::SnapshotPiece> + Send + 'static {
    use wire::snapshot_piece::Piece;
    let opening = wire::SnapshotOpening { vote: Some(vote_to(vote)), bytes: file.bytes };
    let data = file_pieces(file).map(Piece::Data);
    stream::once(async move { Piece::Opening(opening) }).chain(data).map(|piece| wire::SnapshotPiece { piece: Some(piece) })
}

pub(crate) fn file_pieces(file: SnapshotFile) -> impl Stream<Item = Bytes> + Send + 'static {
    stream::unfold((file, 0), async |(file, offset)| {
        let read = tokio::task::spawn_blocking(move || (read_piece(&file, offset), file)).await;
        match read {
            Ok((Ok(piece), file)) if !piece.is_empty() => Some((piece.clone(), (file, offset + piece.len() as u64))),
            Ok((Ok(_), _)) | Err(_) => None,
            // The receiver rejects an incomplete snapshot.
            Ok((Err(error), file)) => {
                tracing::error!(path = %file.path.display(), %error, "cannot read the snapshot");
                None
            }
        }
    })
}

fn read_piece(file: &SnapshotFile, offset: u64) -> std::io::Result<Bytes> {
    let mut piece = vec![0; PIECE_BYTES];
    let read = file.file.read_at(&mut piece, offset)?;
    piece.truncate(read);
    Ok(piece.into())
}

impl RaftNetworkV2<Types> for PeerConnection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, RpcError> {
        let message = self.peers.addressed_request(self.target, append_to(&rpc));
        let call = async move |mut client: Client| client.append(message).await;
        let reply = self.call(self.channel_kind, RPCTypes::AppendEntries, option.soft_ttl(), call).await?;
        self.read_append_reply(reply)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        if self.channel_kind != ChannelKind::Append {
            return stream_append_sequential(self, input, option);
        }
        let link: &'s Self = self;
        Box::pin(async move {
            // openraft delays the stream of requests after a failure. A connection before the first request would bypass this
            // delay.
            let Some(first) = input.next().await else { return Ok(stream::empty().boxed()) };
            let input = stream::iter([first]).chain(input);
            let window = Window::new();
            let reader = window.close_guard();
            let replies = link.open_stream(Arc::clone(&window), input).await?;
            let open = OpenStream { replies, window, received: 0, _reader: reader };
            let results = stream::unfold(Some(open), move |open| async move {
                let mut open = open?;
                let result = link.next_reply(&mut open).await?;
                let go_on = matches!(result, Ok(Ok(_)));
                Some((result, go_on.then_some(open)))
            });
            Ok(results.boxed())
        })
    }

    async fn vote(&mut self, rpc: VoteRequest<Types>, option: RPCOption) -> Result<VoteResponse<Types>, RpcError> {
        self.request_vote(rpc, option.soft_ttl(), false).await
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<Types>, option: RPCOption) -> Result<VoteResponse<Types>, RpcError> {
        self.request_vote(rpc, option.soft_ttl(), true).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            closed = cancel.boxed() => Err(closed.into()),
            sent = self.send_snapshot(&vote, snapshot.snapshot) => Ok(sent?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RpcError> {
        let expected = request.last_log_id().copied();
        let from = *request.from_leader();
        let message = self.peers.addressed_request(
            self.target,
            wire::TransferRequest {
                from: Some(vote_to(&from)),
                to: *request.to_node_id(),
                last_log: expected.as_ref().map(log_id_to),
            },
        );
        let call = async move |mut client: Client| client.transfer_leader(message).await;
        let reply = self.call(ChannelKind::Control, RPCTypes::TransferLeader, option.soft_ttl(), call).await?;
        Ok(match reply.refused {
            None => Ok(()),
            Some(wire::transfer_reply::Refused::VoteChanged(vote)) => {
                Err(TransferLeaderError::VoteChanged { expected: from, actual: vote_from(Some(vote)).map_err(unreadable)? })
            }
            Some(wire::transfer_reply::Refused::LogBehind(behind)) => {
                Err(TransferLeaderError::LogNotFlushed { expected, actual: behind.actual.map(log_id_from) })
            }
        })
    }
}
