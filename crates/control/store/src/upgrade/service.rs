//! The service with which a control node takes part in an upgrade, and the calls to it.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use ring_proto::raft::v1 as wire;
use ring_proto::raft::v1::upgrade_service_client::UpgradeServiceClient;
use ring_proto::raft::v1::upgrade_service_server::{UpgradeService, UpgradeServiceServer};
use tokio::fs::File;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::decision::{Candidate, Progress};
use crate::lock::Mutex;
use crate::raft::codec::{log_id_from, log_id_to};
use crate::snapshot::{SnapshotFile, Snapshots};
use crate::transport::network::file_pieces;
use crate::transport::peers::{ChannelKind, Peers};

/// Time for an answer, including the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time between two parts of a snapshot.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);

/// What a control node shows to the others.
pub(crate) enum Source {
    Waiting(Arc<Mutex<Shown>>),
    Finished(Arc<Snapshots>),
}

/// The progress of a waiting control node, and the file of its candidate.
pub(crate) struct Shown {
    pub(super) progress: Progress,
    pub(super) file: SnapshotFile,
}

/// The upgrade service of a control node.
pub struct UpgradeEndpoint {
    peers: Arc<Peers>,
    source: Source,
}

impl UpgradeEndpoint {
    pub(crate) fn server(peers: Arc<Peers>, source: Source) -> UpgradeServiceServer<Self> {
        UpgradeServiceServer::new(Self { peers, source })
    }
}

#[tonic::async_trait]
impl UpgradeService for UpgradeEndpoint {
    type FetchStream = Pin<Box<dyn Stream<Item = Result<wire::FetchReply, Status>> + Send>>;

    async fn progress(&self, request: Request<wire::ProgressRequest>) -> Result<Response<wire::ProgressReply>, Status> {
        self.peers.check_headers(request.metadata())?;
        Ok(Response::new(match &self.source {
            Source::Waiting(shown) => progress_to(&shown.lock().progress),
            Source::Finished(_) => progress_to(&Progress::Finished),
        }))
    }

    async fn fetch(&self, request: Request<wire::FetchRequest>) -> Result<Response<Self::FetchStream>, Status> {
        self.peers.check_headers(request.metadata())?;
        let file = match &self.source {
            Source::Waiting(shown) => shown.lock().file.clone(),
            Source::Finished(snapshots) => {
                snapshots.current().ok_or_else(|| Status::unavailable("this control node has no snapshot yet"))?.snapshot
            }
        };
        Ok(Response::new(Box::pin(file_pieces(file).map(|data| Ok(wire::FetchReply { data })))))
    }
}

fn progress_to(progress: &Progress) -> wire::ProgressReply {
    let offer = |candidate: &Candidate| wire::Candidate {
        last_log: Some(log_id_to(&candidate.last_log)),
        digest: candidate.digest.clone().into(),
        voters: candidate.voters.iter().map(|set| wire::Voters { members: set.iter().copied().collect() }).collect(),
    };
    match progress {
        Progress::Offers(candidate) => wire::ProgressReply { offer: Some(offer(candidate)), is_chosen: false },
        Progress::Chose(candidate) => wire::ProgressReply { offer: Some(offer(candidate)), is_chosen: true },
        Progress::Finished => wire::ProgressReply::default(),
    }
}

fn progress_from(reply: wire::ProgressReply) -> Result<Progress, Status> {
    let Some(offer) = reply.offer else { return Ok(Progress::Finished) };
    let candidate = Candidate {
        last_log: log_id_from(offer.last_log.ok_or_else(|| Status::data_loss("the offer has no log entry"))?),
        digest: offer.digest.to_vec(),
        voters: offer.voters.into_iter().map(|set| set.members.into_iter().collect()).collect(),
    };
    Ok(if reply.is_chosen { Progress::Chose(candidate) } else { Progress::Offers(candidate) })
}

async fn client(peers: &Peers, id: u64, address: &str) -> Result<UpgradeServiceClient<Channel>, Status> {
    let channel = peers.channel(id, address, ChannelKind::Control).await;
    channel.map(UpgradeServiceClient::new).map_err(|error| Status::unavailable(error.to_string()))
}

async fn in_time<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    timeout(limit, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
}

pub(super) async fn ask(peers: &Peers, id: u64, address: &str) -> Result<Progress, Status> {
    let call = async { client(peers, id, address).await?.progress(peers.addressed_request(id, wire::ProgressRequest {})).await };
    progress_from(in_time(ANSWER_TIMEOUT, call).await?.into_inner())
}

/// Stores the snapshot of another control node. Its reader finds out whether it is complete.
pub(super) async fn fetch(peers: &Peers, id: u64, address: &str, path: &Path) -> Result<(), Status> {
    let call = async { client(peers, id, address).await?.fetch(peers.addressed_request(id, wire::FetchRequest {})).await };
    let mut pieces = in_time(ANSWER_TIMEOUT, call).await?.into_inner();
    let mut file = File::create(path).await?;
    while let Some(piece) = in_time(PIECE_TIMEOUT, pieces.message()).await? {
        file.write_all(&piece.data).await?;
    }
    file.flush().await?;
    Ok(file.sync_all().await?)
}
