//! Serves blobs to agents and other control nodes on the cluster port.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use ring_dispatcher::PeerAuthorizer;
use ring_proto::agent::v1::blob_service_server::{BlobService, BlobServiceServer};
use ring_proto::agent::v1::{ArtifactPart, ArtifactsStored, BlobPart, ReadBlobRequest};
use ring_proto::cluster::v1::blob_peer_service_server::{BlobPeerService, BlobPeerServiceServer};
use ring_proto::cluster::v1::{BlobKeys, BlobProgress, BlobsFound, BlobsReleased, BlobsStored, PeerBlobPart};
use ring_state::{KeyDigest, State};
use ring_types::NodeId;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use crate::artifacts::next_part;
use crate::blobs::Blobs;
use crate::error::Error;
use crate::key::BlobKey;
use crate::part::Part;
use crate::read::{Parts, Source};

/// After this time, an agent tries another control node.
const SLOT_WAIT: Duration = Duration::from_secs(20);

type Reply<T> = Result<Response<T>, Status>;
type Messages<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Clone)]
pub struct BlobApi {
    blobs: Blobs,
    guard: PeerAuthorizer,
    /// Only for agents. A control node limits its own requests, and two that relay for each other must not wait.
    slots: Arc<Semaphore>,
}

impl BlobApi {
    /// The services for agents and for control nodes.
    pub fn services(blobs: Blobs, guard: PeerAuthorizer) -> (BlobServiceServer<Self>, BlobPeerServiceServer<Self>) {
        let api = Self { slots: Arc::new(Semaphore::new(blobs.disk.options.max_transfers)), blobs, guard };
        (BlobServiceServer::new(api.clone()), BlobPeerServiceServer::new(api))
    }

    fn keys_of_member(&self, request: &Request<BlobKeys>) -> Result<Vec<BlobKey>, Status> {
        self.guard.authorize_member(request)?;
        request.get_ref().keys.iter().map(|key| Ok(BlobKey::parse(&key.namespace, &key.digest)?)).collect()
    }
}

/// The certificate of a replaced host still names the node.
fn is_host(state: &State, node: NodeId, key: Option<KeyDigest>) -> bool {
    state.node(node).zip(key).is_some_and(|(node, key)| node.accepts_key(&key) && !node.awaits_admission())
}

fn messages<T: Send + 'static>(parts: Parts, message: fn(Part, u32) -> T) -> Response<Messages<T>> {
    let next = move |mut parts: Parts| async move { Ok(parts.next().await?.map(|(part, size)| (message(part, size), parts))) };
    Response::new(stream::try_unfold(parts, next).boxed())
}

#[tonic::async_trait]
impl BlobService for BlobApi {
    type ReadBlobStream = Messages<BlobPart>;

    async fn read_blob(&self, request: Request<ReadBlobRequest>) -> Reply<Self::ReadBlobStream> {
        let (node, host_key) = (self.guard.authorize_node(&request)?, PeerAuthorizer::peer(&request)?.key);
        let ReadBlobRequest { namespace, digest, offset } = request.into_inner();
        let key = BlobKey::parse(&namespace, &digest)?;
        let may_read = |state: &State| is_host(state, node, host_key) && state.node_needs_blob(node, &key.namespace, &digest);
        // The local state can be older than the assignment.
        if !may_read(&self.blobs.store.local_state()) && !may_read(&self.blobs.store.read().await.map_err(Error::unavailable)?) {
            return Err(Status::permission_denied(format!("no instance of this node uses blob {digest} of '{namespace}'")));
        }
        let slot = tokio::time::timeout(SLOT_WAIT, self.slots.clone().acquire_owned()).await;
        let slot =
            slot.map_err(|_| Status::resource_exhausted("the control node has reached server.image_store.max_transfers"))?;
        Ok(messages(self.blobs.read(&key, offset, Source::Complete, slot.ok()), |part, size| BlobPart {
            frame: part.frame,
            size,
        }))
    }

    async fn store_artifacts(&self, request: Request<Streaming<ArtifactPart>>) -> Reply<ArtifactsStored> {
        let (node, host_key) = (self.guard.authorize_node(&request)?, PeerAuthorizer::peer(&request)?.key);
        let mut parts = request.into_inner();
        let first = next_part(&mut parts).await?.ok_or_else(|| Status::aborted("the request has no data"))?;
        let state = self.blobs.store.read().await.map_err(Error::unavailable)?;
        let instance = first.instance_id.parse().ok().and_then(|id| state.instance(id));
        let job = instance.filter(|one| one.node == node && is_host(&state, node, host_key)).and_then(|one| {
            state
                .deployment(one.deployment)
                .filter(|job| job.spec.artifacts.is_some())
                .map(|job| (job.spec.namespace.clone(), one.id))
        });
        let (namespace, instance) = job.ok_or_else(|| Status::permission_denied("this node has no such job with artifacts"))?;
        // A long upload must not keep old rows in memory.
        drop(state);
        self.blobs.store_artifacts((&namespace, instance), first, parts).await?;
        Ok(Response::new(ArtifactsStored {}))
    }
}

#[tonic::async_trait]
impl BlobPeerService for BlobApi {
    type ReadStream = Messages<PeerBlobPart>;

    async fn find(&self, request: Request<BlobKeys>) -> Reply<BlobsFound> {
        let found = self.blobs.progress(&self.keys_of_member(&request)?).await?;
        let blobs = found.iter().map(|blob| BlobProgress { offset: blob.offset, size: blob.size }).collect();
        Ok(Response::new(BlobsFound { blobs }))
    }

    async fn read(&self, request: Request<ReadBlobRequest>) -> Reply<Self::ReadStream> {
        self.guard.authorize_member(&request)?;
        let ReadBlobRequest { namespace, digest, offset } = request.into_inner();
        let parts = self.blobs.read(&BlobKey::parse(&namespace, &digest)?, offset, Source::Local, None);
        Ok(messages(parts, |part, size| PeerBlobPart { frame: part.frame, size, blob_size: part.blob_size }))
    }

    async fn store(&self, request: Request<BlobKeys>) -> Reply<BlobsStored> {
        let complete = self.blobs.store_on(self.blobs.member, &self.keys_of_member(&request)?, request.get_ref().hold).await?;
        Ok(Response::new(BlobsStored { complete }))
    }

    async fn release(&self, request: Request<BlobKeys>) -> Reply<BlobsReleased> {
        let (keys, hold) = (self.keys_of_member(&request)?, request.get_ref().hold());
        self.blobs.on_disk(move |disk| disk.release(hold, &keys)).await?;
        Ok(Response::new(BlobsReleased {}))
    }
}
