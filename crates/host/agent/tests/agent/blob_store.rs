//! The blob service of a control node. It sends small parts, and injects faults on request.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use ring_proto::agent::v1::blob_service_server::{BlobService, BlobServiceServer};
use ring_proto::agent::v1::{ArtifactPart, ArtifactsStored, BlobPart, ReadBlobRequest};
use ring_types::image::{Blob, ImageContents};
use sha2::{Digest as _, Sha256};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use crate::host::Host;

pub(crate) const PART: usize = 1000;

#[derive(Clone, Default)]
pub(crate) struct BlobStore(Arc<Mutex<Stored>>);

#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) blobs: BTreeMap<String, Vec<u8>>,
    /// The offset of each request.
    pub(crate) requests: Vec<u64>,
    /// For each of the next requests: an error, or the number of parts before the stream ends.
    pub(crate) faults: VecDeque<Result<usize, Status>>,
}

impl BlobStore {
    /// Adds the store as another control node. The node of the session has no blobs, so each download has to fail over.
    pub(crate) async fn serve(&self, host: &mut Host) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        host.addresses.push(listener.local_addr().unwrap().to_string());
        let server = tonic::transport::Server::builder().add_service(BlobServiceServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().unwrap()
    }

    pub(crate) fn add_image(&self, layer: Vec<u8>) -> ImageContents {
        let layer = self.add(layer);
        let config = self.add(serde_json::json!({"rootfs": {"diff_ids": [layer.digest]}}).to_string().into());
        ImageContents { digest: config.digest.clone(), config, layers: vec![layer] }
    }

    fn add(&self, bytes: Vec<u8>) -> Blob {
        let blob = Blob { digest: format!("sha256:{}", hex::encode(Sha256::digest(&bytes))), size: bytes.len() as u64 };
        self.state().blobs.insert(blob.digest.clone(), bytes);
        blob
    }
}

#[tonic::async_trait]
impl BlobService for BlobStore {
    type ReadBlobStream = BoxStream<'static, Result<BlobPart, Status>>;

    async fn read_blob(&self, request: Request<ReadBlobRequest>) -> Result<Response<Self::ReadBlobStream>, Status> {
        let (request, mut state) = (request.into_inner(), self.state());
        state.requests.push(request.offset);
        let count = state.faults.pop_front().unwrap_or(Ok(usize::MAX))?;
        let bytes = state.blobs.get(&request.digest).filter(|_| request.namespace == "ns");
        let chunks = bytes.ok_or_else(|| Status::not_found("no copy"))?[request.offset as usize..].chunks(PART).take(count);
        let parts = chunks.map(|chunk| Ok(BlobPart { frame: zstd::bulk::compress(chunk, 1).unwrap(), size: chunk.len() as u32 }));
        Ok(Response::new(stream::iter(parts.collect::<Vec<_>>()).boxed()))
    }

    async fn store_artifacts(&self, _: Request<tonic::Streaming<ArtifactPart>>) -> Result<Response<ArtifactsStored>, Status> {
        Err(Status::permission_denied("this store takes no artifacts"))
    }
}
