//! Lets nodes fetch the image of a deployment before they get its instances, and runs the loop for copies of private images.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ring_ca::registry_credentials;
use ring_dispatcher::{ChangeNotifier, ChangeSet, Topic};
use ring_proto::Wire as _;
use ring_proto::agent::v1::VolumeData;
use ring_proto::agent::v1::volume_stream::{Fetch, Work};
use ring_state::{Deployment, RowKey, State};
use ring_types::{DeploymentId, NodeId};
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

use crate::cluster::{Cluster, Result};
use crate::stream::Stream;

/// Highest number of early fetches in the cluster. The fetches of instances do not count.
const MAX_FETCHES: usize = 16;
/// The changes of this time share one check.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The request for a node. It can contain the password of the registry.
pub(crate) fn fetch_request(cluster: &Cluster, state: &State, deployment: &Deployment, node: NodeId) -> Result<Work> {
    let registry = registry_credentials::login(&cluster.secret, state, deployment)?;
    let images = ring_dispatcher::stored_images(state, deployment, node)?;
    let (spec, image_digest) = (Some(deployment.spec.to_wire()), deployment.image_digest.clone());
    Ok(Work::Fetch(Fetch { spec, image_digest, registry, images }))
}

/// Acts while this control node leads. Returns when the store has stopped.
pub async fn fetch_ahead(cluster: Cluster, notifier: ChangeNotifier) {
    let mut leadership = cluster.store.leadership();
    while leadership.wait_for(|now| now.is_me).await.is_ok() {
        tokio::select! {
            () = follow(&cluster, &notifier) => return,
            () = crate::image_copies::keep(&cluster) => return,
            _ = async { leadership.wait_for(|now| !now.is_me).await.is_ok() } => {}
        }
    }
}

/// Each deployment gets one attempt. Its instances report the errors, because they fetch the image again.
async fn follow(cluster: &Cluster, notifier: &ChangeNotifier) {
    let (mut changes, turns) = (notifier.subscribe([Topic::AllDeployments]), Arc::new(Semaphore::new(MAX_FETCHES)));
    let (mut begun, mut next) = (BTreeMap::new(), Some(ChangeSet::All));
    while let Some(change) = next {
        let state = cluster.store.local_state();
        let changed: Vec<DeploymentId> = match change {
            ChangeSet::All => state.deployments().map(|deployment| deployment.id).collect(),
            ChangeSet::Rows(rows) => {
                rows.into_iter().filter_map(|key| if let RowKey::Deployment(id) = key { Some(id) } else { None }).collect()
            }
        };
        // A fetch for a failed update is cancelled. After any other end, an instance can be waiting for the same download.
        begun.retain(|id, task: &mut AbortOnDropHandle<()>| {
            let is_wanted = |one: &Deployment| state.expects_instances(one) || !(task.is_finished() || one.has_failed_rollout());
            state.deployment(*id).is_some_and(|one| is_wanted(one))
        });
        for id in changed {
            if !begun.contains_key(&id) && state.deployment(id).is_some_and(|one| ring_planner::is_time_to_fetch(&state, one)) {
                begun.insert(id, AbortOnDropHandle::new(tokio::spawn(fetch_all(cluster.clone(), id, Arc::clone(&turns)))));
            }
        }
        drop(state);
        tokio::time::sleep(CHECK_INTERVAL).await;
        next = changes.next().await;
    }
}

async fn fetch_all(cluster: Cluster, id: DeploymentId, turns: Arc<Semaphore>) {
    // A burst of deployments must not start a prediction for each at once.
    let (turn, state) = (turns.acquire().await, cluster.store.local_state());
    let nodes = tokio::task::spawn_blocking(move || ring_planner::next_nodes(&state, id)).await.unwrap_or_default();
    drop(turn);
    join_all(nodes.into_iter().map(|node| fetch_in_turn(&cluster, id, node, &turns))).await;
}

async fn fetch_in_turn(cluster: &Cluster, id: DeploymentId, node: NodeId, turns: &Semaphore) {
    let _turn = turns.acquire().await;
    let fetching = async {
        let state = cluster.store.local_state();
        let Some(deployment) = state.deployment(id).filter(|one| state.expects_instances(one)) else { return Ok(()) };
        let request = fetch_request(cluster, &state, deployment, node)?;
        drop(state);
        Stream::open(cluster, node, VolumeData::default(), request).await?.finish().await
    };
    if let Err(error) = fetching.await {
        tracing::debug!(deployment = %id, %node, error, "cannot fetch an image before its instance");
    }
}
