//! `ClusterService`: renews certificates, and promotes control nodes to voters after they have joined.

use std::time::Duration;

use ring_ca::pki::{CertificateIssuer, TrustStore};
use ring_dispatcher::{PeerAuthorizer, note_copy};
use ring_proto::cluster::v1::cluster_service_server::ClusterService;
use ring_proto::cluster::v1::{
    ConfirmReply, ConfirmRequest, PromoteProgress, PromoteRequest, RenewReply, RenewRequest, StandingReply, StandingRequest,
};
use ring_state::{CaConfirm, CaPhase, Command, Reply, State};
use ring_store::{MemberError, Store};
use ring_types::{MemberId, RequestId};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::host_enroller::{EnrolError, parse_ip};

/// Delay between two attempts to promote a learner.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(200);
/// Longest time for one promotion request. The learner then sends another one.
const CATCH_UP_LIMIT: Duration = Duration::from_mins(10);

/// The service for all hosts of the cluster.
#[derive(Clone)]
pub(crate) struct ClusterApi {
    peer_auth: PeerAuthorizer,
    certificate_issuer: CertificateIssuer,
    store: Store,
}

type Progress = mpsc::Sender<Result<PromoteProgress, Status>>;

impl ClusterApi {
    /// Creates the service. `certificate_issuer` signs certificates, and `store` changes the membership.
    pub(crate) fn new(peer_auth: PeerAuthorizer, certificate_issuer: CertificateIssuer, store: Store) -> Self {
        Self { peer_auth, certificate_issuer, store }
    }

    async fn promote_member(&self, id: MemberId, request: &PromoteRequest, progress: &Progress) -> Result<(), Status> {
        let state = self.store.read().await.map_err(|e| Status::unavailable(e.to_string()))?;
        let member = state.member(id).ok_or_else(|| Status::not_found(format!("control node {id} is not known")))?;
        let moved = member.address != request.address || member.api_address != request.api_address;
        if moved {
            let (address, api_address) = (request.address.clone(), request.api_address.clone());
            self.propose(Command::UpdateMember { id, address, api_address }).await?;
        }
        if !self.store.status().voters.contains(&id) {
            self.store.add_learner(id, member.name.as_str(), &request.address).await.map_err(|e| member_status(&e))?;
            self.send_progress(progress, "learner", id).await;
            self.catch_up(id, progress).await?;
        }
        self.propose(Command::ActivateMember { id }).await?;
        self.send_progress(progress, "voter", id).await;
        Ok(())
    }

    async fn catch_up(&self, id: MemberId, progress: &Progress) -> Result<(), Status> {
        let deadline = tokio::time::Instant::now() + CATCH_UP_LIMIT;
        loop {
            match self.store.promote(id).await {
                Ok(()) => return Ok(()),
                Err(MemberError::Behind { .. } | MemberError::Busy) if tokio::time::Instant::now() < deadline => {
                    self.send_progress(progress, "catching_up", id).await;
                    tokio::time::sleep(CATCH_UP_PAUSE).await;
                }
                Err(error) => return Err(member_status(&error)),
            }
        }
    }

    async fn send_progress(&self, progress: &Progress, stage: &str, id: MemberId) {
        let status = self.store.status();
        let log_index = status.peers.iter().find(|p| p.id == id).and_then(|p| p.matched).unwrap_or_default();
        let step = PromoteProgress { stage: stage.to_owned(), log_index, target_index: status.last_log };
        // The promotion continues when the caller disconnects.
        let _ = progress.send(Ok(step)).await;
    }

    async fn propose(&self, command: Command) -> Result<(), Status> {
        let done = self.store.propose(RequestId::NONE, command).await.map_err(|e| Status::unavailable(e.to_string()))?;
        match done.reply {
            Reply::Refused(refusal) => Err(Status::failed_precondition(refusal.to_string())),
            _ => Ok(()),
        }
    }
}

/// Rejects the former host of a replaced node. A control node keeps its role when another host takes its node.
fn check_key<T>(state: &State, request: &Request<T>) -> Result<(), Status> {
    let peer = PeerAuthorizer::peer(request)?;
    let node = peer.identity.filter(|identity| identity.member.is_none()).and_then(|identity| state.node(identity.node?));
    match node.zip(peer.key) {
        Some((node, key)) if !node.accepts_key(&key) => Err(Status::permission_denied("another host has replaced this node")),
        _ => Ok(()),
    }
}

fn member_status(error: &MemberError) -> Status {
    match error {
        MemberError::NotMember(_) | MemberError::Invalid(_) | MemberError::LosesQuorum(_) | MemberError::Behind { .. } => {
            Status::failed_precondition(error.to_string())
        }
        _ => Status::unavailable(error.to_string()),
    }
}

#[tonic::async_trait]
impl ClusterService for ClusterApi {
    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<RenewReply>, Status> {
        let identity = self.peer_auth.authorize_host(&request)?;
        let from = PeerAuthorizer::peer(&request)?.address.ip();
        let state = self.store.read().await.map_err(|e| Status::unavailable(e.to_string()))?;
        if identity.member.is_none() && identity.node.is_some_and(|id| state.node(id).is_none()) {
            return Err(Status::permission_denied("this node was removed from the cluster"));
        }
        check_key(&state, &request)?;
        let own = identity.member.and_then(|id| state.member(id)).and_then(|m| parse_ip(&m.address));
        let addresses = vec![own.unwrap_or(from)];
        let signed = self.certificate_issuer.sign(&state, &request.get_ref().csr_pem, identity, addresses);
        let (certificate_pem, ca_pem) = signed.map_err(EnrolError::from)?;
        tracing::info!("renewed the certificate of {identity}");
        Ok(Response::new(RenewReply { certificate_pem, ca_pem }))
    }

    async fn confirm(&self, request: Request<ConfirmRequest>) -> Result<Response<ConfirmReply>, Status> {
        let identity = self.peer_auth.authorize_host(&request)?;
        let issuer = PeerAuthorizer::peer(&request)?.issuer;
        let state = self.store.read().await.map_err(|e| Status::unavailable(e.to_string()))?;
        check_key(&state, &request)?;
        // A control node confirms the rotation itself, so its node does not count here.
        let (Some(rotation), Some(node), None) = (state.ca_rotation(), identity.node, identity.member) else {
            return Ok(Response::new(ConfirmReply {}));
        };
        let next = TrustStore::from_pem(&rotation.certificate).map_err(|e| Status::internal(e.to_string()))?.fingerprints()[0];
        let trusts = request.get_ref().authorities.iter().any(|one| *one == next.to_string());
        let done = match rotation.phase {
            CaPhase::Trust => trusts,
            CaPhase::Renew => trusts && issuer == Some(next),
        };
        if !done {
            return Err(Status::failed_precondition("the node does not trust the new authority or uses an old certificate"));
        }
        let confirm = CaConfirm { rotation: rotation.id, phase: rotation.phase, members: Vec::new(), nodes: vec![node] };
        self.propose(Command::ConfirmCa(confirm)).await?;
        Ok(Response::new(ConfirmReply {}))
    }

    async fn standing(&self, request: Request<StandingRequest>) -> Result<Response<StandingReply>, Status> {
        let caller = self.peer_auth.authorize_member(&request)?;
        let peer = PeerAuthorizer::peer(&request)?;
        if let Some(node) = peer.identity.and_then(|identity| identity.node).filter(|_| request.get_ref().is_copy) {
            note_copy(&self.store, node, peer.address.ip()).await;
        }
        let address = self.store.local_state().member(caller).map_or_default(|member| member.address.clone());
        let status = self.store.status();
        let matched = status.peers.iter().find(|peer| peer.id == caller && peer.id != status.id).and_then(|peer| peer.matched);
        // A later leader can remove entries that are not committed.
        Ok(Response::new(StandingReply { address, acknowledged: matched.unwrap_or_default().min(status.committed) }))
    }

    type PromoteStream = ReceiverStream<Result<PromoteProgress, Status>>;

    async fn promote(&self, request: Request<PromoteRequest>) -> Result<Response<Self::PromoteStream>, Status> {
        let caller = self.peer_auth.authorize_member(&request)?;
        let request = request.into_inner();
        if caller.0 != request.member_id {
            return Err(Status::permission_denied("a control node can request only its own promotion"));
        }
        let (sender, receiver) = mpsc::channel(16);
        let api = self.clone();
        tokio::spawn(async move {
            if let Err(status) = api.promote_member(caller, &request, &sender).await {
                tracing::warn!("could not promote control node {caller}: {}", status.message());
                let _ = sender.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}
