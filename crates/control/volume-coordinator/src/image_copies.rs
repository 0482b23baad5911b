//! Copies the private images of workers from their nodes into the image store, and deletes unused copies.
//!
//! The node has the image already, so this needs neither the password nor the settings of its engine for the registry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use ring_image_store::{BlobKey, Part, Prepared};
use ring_proto::agent::v1::volume_stream::{SendImage, Work};
use ring_proto::agent::v1::{ImagePart, VolumeData};
use ring_state::{Command, Deployment, ImageCommand, PushImage, State};
use ring_types::{Backoff, InstanceState, Name, NodeId, NodeStatus};
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Result};
use crate::stream::{Event, Stream};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Each attempt reads the whole image on a node that serves.
const RETRIES: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_hours(1));
/// A frame and the other fields of its part.
const MAX_PART: usize = 2 * Part::MAX_BYTES;

/// Copies one image at a time.
pub(crate) async fn keep(cluster: &Cluster) {
    // The number of failures and the time of the next attempt, by namespace and name.
    let mut failed = BTreeMap::<(Name, String), (u32, Instant)>::new();
    loop {
        sleep(CHECK_INTERVAL).await;
        let (unused, missing) = changes(&cluster.store.local_state());
        for command in unused {
            // The state machine refuses it if a deployment has just returned to the image.
            let _ = cluster.propose(Command::Image(command)).await;
        }
        failed.retain(|key, _| missing.contains_key(key));
        for (key, (deployment, nodes)) in missing {
            let (failures, next) = failed.get(&key).copied().unwrap_or_else(|| (0, Instant::now()));
            if next <= Instant::now()
                && let Err(error) = copy(cluster, &deployment, &key.1, nodes[failures as usize % nodes.len()]).await
            {
                tracing::warn!(namespace = %key.0, image = key.1, error, "cannot keep a copy of a private image");
                failed.insert(key, (failures + 1, Instant::now() + RETRIES.after(failures + 1)));
            }
        }
    }
}

/// A deployment that lacks the copy, and the nodes that have its image.
type Missing = BTreeMap<(Name, String), (Arc<Deployment>, Vec<NodeId>)>;

fn changes(state: &State) -> (Vec<ImageCommand>, Missing) {
    if state.halt().is_some() {
        return (Vec::new(), Missing::new());
    }
    let namespaces: BTreeSet<_> = state.images().filter(|image| image.is_copy()).map(|image| &image.namespace).collect();
    let unused = namespaces.into_iter().flat_map(|namespace| state.unused_image_copies(namespace));
    let unused = unused.map(|copy| ImageCommand::Delete { namespace: copy.namespace.clone(), image: copy.name.clone() });
    let missing = state.deployments().filter(|one| state.lacks_image_copy(one)).filter_map(|one| {
        let running = state.instances_of(one.id).filter(|instance| instance.state == InstanceState::Running);
        let is_ready = |node: &NodeId| state.node(*node).is_some_and(|node| node.status == NodeStatus::Ready);
        let nodes: Vec<_> = running.map(|instance| instance.node).filter(is_ready).collect();
        (!nodes.is_empty()).then_some(((one.spec.namespace.clone(), one.image_copy_name()?), (Arc::clone(one), nodes)))
    });
    (unused.collect(), missing.collect())
}

async fn copy(cluster: &Cluster, deployment: &Deployment, name: &str, node: NodeId) -> Result<()> {
    let namespace = &deployment.spec.namespace;
    let known = known_layers(cluster, namespace).await?;
    let request = SendImage { runtime: deployment.spec.runtime.to_string(), reference: name.to_owned(), known };
    let stream = Stream::open(cluster, node, VolumeData::default(), Work::SendImage(request)).await?;
    let config = receive(cluster, namespace, stream).await?;
    loop {
        match cluster.blobs.prepare(&config).await.map_err(|error| error.to_string())? {
            Prepared::Copying => {}
            Prepared::Missing(_) => return Err(format!("the export of node '{}' lacks a layer", cluster.node_name(node))),
            Prepared::Stored { contents, platform, hold, .. } => {
                let push = PushImage { namespace: namespace.clone(), name: name.to_owned(), tag: None, platform, contents };
                let refusal = cluster.propose(Command::Image(ImageCommand::Push(Box::new(push)))).await?;
                cluster.blobs.release(hold).await;
                return refusal.map_or(Ok(()), |refusal| Err(refusal.to_string()));
            }
        }
    }
}

/// The layers of the other copies that the store really has.
async fn known_layers(cluster: &Cluster, namespace: &Name) -> Result<Vec<String>> {
    let state = cluster.store.local_state();
    let layers = state.images_in(namespace).filter(|image| image.is_copy()).flat_map(|image| &image.contents.layers);
    let mut digests = Vec::from_iter(layers.map(|layer| layer.digest.clone()).collect::<BTreeSet<_>>());
    let missing = cluster.blobs.missing(namespace, &digests).await.map_err(|error| error.to_string())?;
    digests.retain(|digest| !missing.keys().any(|key| key.digest() == digest));
    Ok(digests)
}

/// Stores all blobs of the stream, and returns the key of the last one.
async fn receive(cluster: &Cluster, namespace: &Name, mut stream: Stream) -> Result<BlobKey> {
    let (mut buffer, mut last) = (Vec::new(), None);
    while !stream.has_succeeded {
        if let Event::Data(bytes) = stream.next().await? {
            buffer.extend(bytes);
        }
        while let Some(ImagePart { digest, blob_size, offset, frame }) = take_part(&mut buffer) {
            let key = BlobKey::new(namespace, &digest).map_err(|error| error.to_string())?;
            cluster.blobs.upload(&key, Part { blob_size, offset, frame }).await.map_err(|error| error.to_string())?;
            last = Some(key);
        }
        if buffer.len() > MAX_PART {
            return Err(stream.incomplete());
        }
        stream.confirm().await?;
    }
    last.ok_or_else(|| stream.incomplete())
}

/// None until the first part is complete.
fn take_part(buffer: &mut Vec<u8>) -> Option<ImagePart> {
    let mut rest = &buffer[..];
    let part = ImagePart::decode_length_delimited(&mut rest).ok()?;
    buffer.drain(..buffer.len() - rest.len());
    Some(part)
}
