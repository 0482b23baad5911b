//! Sends one request to each agent. A round has its own task, so silent agents cannot hold a scrape.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use ring_proto::agent::v1::{NodeMetrics, question};
use ring_state::State;
use ring_types::{InstanceId, InstanceState, NodeId, NodeStatus, Timestamp};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::lock;
use super::nodes::has_tunnel;
use super::readings::Readings;
use crate::clock;

/// Shortest time between the end of a round and the next one.
const CACHE_TIME: Duration = Duration::from_secs(5);
/// Scrapes wait for a round until this time after its start. It is much shorter than the default timeout of Prometheus.
const SCRAPE_WAIT: Duration = Duration::from_secs(3);
/// Longer than an agent waits for its sources.
const NODE_TIMEOUT: Duration = Duration::from_secs(4);
/// Highest number of open requests.
pub(super) const MAX_CONCURRENT: usize = 128;

#[derive(Default)]
pub(super) struct Refresher {
    /// The start of the newest round, and the signal of its end.
    round: Mutex<Option<(Instant, CancellationToken)>>,
    finished: Mutex<Option<(Instant, Timestamp)>>,
    readings: Mutex<Readings>,
}

impl Refresher {
    pub(super) fn readings(&self) -> Readings {
        lock(&self.readings).clone()
    }

    pub(super) fn last_refresh(&self) -> Timestamp {
        lock(&self.finished).map_or(Timestamp(0), |(_, at)| at)
    }

    /// Starts a round if one is due, and waits a limited time for its end.
    pub(super) async fn refresh<A, F>(self: &Arc<Self>, state: State, stop: &CancellationToken, ask: A)
    where
        A: Fn(NodeId, question::Metrics) -> F + Send + Sync + 'static,
        F: Future<Output = Option<NodeMetrics>> + Send + 'static,
    {
        let (started, ended) = {
            let mut round = lock(&self.round);
            let is_fresh = || lock(&self.finished).is_some_and(|(at, _)| at.elapsed() < CACHE_TIME);
            round.take_if(|(_, ended)| ended.is_cancelled() && !is_fresh());
            let start = || {
                let (ended, run) = (stop.child_token(), Arc::clone(self).run(state, ask));
                let signal = ended.clone();
                tokio::spawn(async move {
                    let _end = signal.clone().drop_guard();
                    signal.run_until_cancelled(run).await;
                });
                (Instant::now(), ended)
            };
            round.get_or_insert_with(start).clone()
        };
        // After the timeout, the scrape uses the answers that have arrived.
        let _ = timeout_at(started + SCRAPE_WAIT, ended.cancelled()).await;
    }

    async fn run<A, F>(self: Arc<Self>, state: State, ask: A)
    where
        A: Fn(NodeId, question::Metrics) -> F,
        F: Future<Output = Option<NodeMetrics>>,
    {
        let running = running_instances(&state);
        let requests = stream::iter(self.order(&state))
            .map(|node: NodeId| wait(node, request(&state, node, &running).map(|request| ask(node, request))));
        let mut answers = requests.buffer_unordered(MAX_CONCURRENT);
        while let Some((node, answer)) = answers.next().await {
            lock(&self.readings).record(&state, node, answer);
        }
        lock(&self.readings).forget_deleted(&state);
        *lock(&self.finished) = Some((Instant::now(), clock::now()));
    }

    /// Silent nodes come last, so that they do not delay the others.
    fn order(&self, state: &State) -> Vec<NodeId> {
        let readings = lock(&self.readings);
        let mut nodes: Vec<_> = state.nodes().collect();
        nodes.sort_by_cached_key(|node| (readings.node(node.id).is_none(), !node.ingress));
        nodes.into_iter().map(|node| node.id).collect()
    }
}

/// Starts from the deployments, because the instances of a node include all ended indexes.
fn running_instances(state: &State) -> BTreeMap<NodeId, Vec<InstanceId>> {
    let mut running: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let live = state.deployments().flat_map(|deployment| state.live_instances_of(deployment.id));
    for instance in live.filter(|instance| instance.state == InstanceState::Running) {
        running.entry(instance.node).or_default().push(instance.id);
    }
    running
}

/// Only a ready node receives a request.
fn request(state: &State, id: NodeId, running: &BTreeMap<NodeId, Vec<InstanceId>>) -> Option<question::Metrics> {
    let node = state.node(id).filter(|node| node.status == NodeStatus::Ready)?;
    let instance_ids = running.get(&id).into_iter().flatten().map(ToString::to_string).collect();
    Some(question::Metrics { instance_ids, tunnels: has_tunnel(state, node), ingress: node.ingress })
}

async fn wait(node: NodeId, answer: Option<impl Future<Output = Option<NodeMetrics>>>) -> (NodeId, Option<NodeMetrics>) {
    let Some(answer) = answer else { return (node, None) };
    (node, timeout(NODE_TIMEOUT, answer).await.ok().flatten())
}
