//! Tests of the stream of blobs to agents.

use std::sync::Arc;

use ring_proto::agent::v1::ReadBlobRequest;
use ring_proto::agent::v1::blob_service_client::BlobServiceClient;
use ring_proto::cluster::v1::BlobKeys;
use ring_proto::cluster::v1::blob_peer_service_client::BlobPeerServiceClient;
use ring_server::JoinRole;
use ring_server::node::join;
use ring_server::pki::{ExpectedMember, HostFiles};
use ring_server::tls::{Dialer, HostTls};
use ring_state::Command;
use ring_types::{NodeInfo, RequestId, RuntimeKind, RuntimeReport};
use tonic::Code;
use tonic::transport::Channel;

use super::fixture::{TestImage, digest, manifest};
use crate::cluster::three;
use crate::support::{TestControlNode, eventually, join_options};

/// Registers a node without an agent, and connects with its certificate.
async fn node(control: &TestControlNode) -> Channel {
    let dir = tempfile::tempdir().unwrap();
    let options = join_options(dir.path(), &control.token(JoinRole::Agent).await, JoinRole::Agent, "n1", &[control.cluster]);
    let node = join(&options).await.unwrap().record.node.unwrap();
    let runtimes = vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem: None }];
    let info = NodeInfo { runtimes, platform: "linux/x86_64".into(), ..NodeInfo::default() };
    control.store.propose(RequestId::NONE, Command::RegisterNode { node, boot: RequestId(node.0), info }).await.unwrap();
    let dialer = Dialer::new(Arc::new(HostTls::load(&HostFiles::new(dir.path())).unwrap()));
    dialer.dial(&control.cluster.to_string(), ExpectedMember::AnyMember).await.unwrap()
}

async fn read(channel: &Channel, namespace: &str, blob: &[u8], offset: u64) -> Result<Vec<u8>, Code> {
    let (request, mut data) = (ReadBlobRequest { namespace: namespace.into(), digest: digest(blob), offset }, Vec::new());
    let mut parts = BlobServiceClient::new(channel.clone()).read_blob(request).await.map_err(|status| status.code())?;
    while let Some(part) = parts.get_mut().message().await.map_err(|status| status.code())? {
        data.extend(zstd::bulk::decompress(&part.frame, part.size as usize).unwrap());
    }
    Ok(data)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reads_only_intact_blobs_of_its_assignments() {
    let (controls, image, unused) = (three().await, TestImage::new(&[1]), TestImage::new(&[2]));
    let (admin, layer) = (controls[0].admin().await, &image.layers[0]);
    image.push(&admin.client(), "1").await.unwrap();
    unused.push(&admin.client(), "2").await.unwrap();
    let channel = node(&controls[0]).await;
    assert_eq!(admin.client().node_platforms().await.unwrap()[0].platform, "linux/amd64");
    assert_eq!(read(&channel, "shop", layer, 0).await, Err(Code::PermissionDenied));
    admin.post("/deployments", &manifest("web:1")).await.expect(200);
    eventually("the assignment", async || read(&channel, "shop", layer, 25_000).await.as_deref() == Ok(&layer[25_000..])).await;
    assert_eq!(read(&channel, "other", layer, 0).await, Err(Code::PermissionDenied));
    assert_eq!(read(&channel, "shop", &unused.layers[0], 0).await, Err(Code::PermissionDenied));
    let mut peer = BlobPeerServiceClient::new(channel.clone());
    assert_eq!(peer.find(BlobKeys::default()).await.unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(peer.read(ReadBlobRequest::default()).await.unwrap_err().code(), Code::PermissionDenied);

    image.damage(&controls[0]);
    assert_eq!(read(&channel, "shop", layer, 0).await.as_ref(), Ok(layer), "a peer must supply the damaged part");
    eventually("the repair", async || controls.iter().all(|control| image.is_intact_on(control))).await;
    for control in &controls {
        image.damage(control);
    }
    assert!(read(&channel, "shop", layer, 0).await.is_err());
    assert_eq!(read(&channel, "shop", layer, 0).await, Err(Code::NotFound));
}
