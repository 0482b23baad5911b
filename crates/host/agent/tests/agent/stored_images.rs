//! The blobs that a runtime reads for a stored image.

use futures::StreamExt as _;
use ring_proto::Wire as _;
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceState, Specification, StartFailure};
use tonic::Status;

use crate::blob_store::{BlobStore, PART, Stored};
use crate::host::{Host, job};

const IMAGE: &str = "ring.internal/app:1";

fn layer() -> Vec<u8> {
    (0..5 * PART).map(|index| (index % 251) as u8).collect()
}

/// Returns the bytes that the runtime gets, their error, and the requested offsets.
async fn read(fault: impl FnOnce(&mut Stored)) -> (Vec<u8>, Option<RuntimeError>, Vec<u64>) {
    let (mut host, store) = (Host::of(Specification { image: IMAGE.into(), ..job() }).await, BlobStore::default());
    store.serve(&mut host).await;
    host.plane.state().claim.images.insert(IMAGE.into(), store.add_image(layer()).to_wire());
    host.start();
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    store.state().requests.clear();
    fault(&mut store.state());
    let image = host.runtime.workload(instance).unwrap().stored_image.unwrap();
    let parts: Vec<_> = image.blobs.open(&image.contents.layers[0]).await.unwrap().collect().await;
    let requests = store.state().requests.clone();
    (parts.iter().flatten().flatten().copied().collect(), parts.into_iter().find_map(Result::err), requests)
}

#[tokio::test]
async fn a_download_waits_for_a_busy_control_node_and_resumes() {
    let busy = vec![Err(Status::resource_exhausted("busy")); 4];
    let (bytes, error, requests) = read(|store| store.faults = busy.into_iter().chain([Ok(2), Ok(1)]).collect()).await;
    assert!(bytes == layer() && error.is_none(), "{error:?}");
    assert_eq!(requests, [0, 0, 0, 0, 0, 2000, 3000]);
}

#[tokio::test]
async fn a_runtime_never_gets_the_end_of_a_damaged_blob() {
    let (bytes, error, _) = read(|store| store.blobs.values_mut().for_each(|bytes| bytes[0] ^= 1)).await;
    assert_eq!(bytes.len(), 4 * PART);
    assert!(error.unwrap().message.contains("is damaged"));
}

#[tokio::test]
async fn a_missing_blob_names_the_image_and_the_remedy() {
    let error = read(|store| store.blobs.clear()).await.1.unwrap();
    assert_eq!(error.kind, RuntimeErrorKind::Start(StartFailure::ImagePull));
    assert!([IMAGE, "is missing", "ring image push"].iter().all(|text| error.message.contains(text)), "{error}");
}
