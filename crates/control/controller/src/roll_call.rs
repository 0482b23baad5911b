//! Delays a controller until the agents have answered, if the leader has started from its disk.
//!
//! That disk can be an old copy, which only an agent can show. A leader that has followed another one needs no proof, so a failover
//! does not wait.

use std::time::Duration;

use async_trait::async_trait;
use ring_types::NodeStatus;
use tokio::time::{sleep, timeout};

use crate::Heartbeats;
use crate::cluster::Cluster;
use crate::supervise::Controller;

/// An agent without a session connects every five seconds at least.
const LONGEST_WAIT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(crate) struct AfterRollCall<T>(pub(crate) Heartbeats, pub(crate) T);

#[async_trait]
impl<C: Cluster, T: Controller<C>> Controller<C> for AfterRollCall<T> {
    async fn run(self, cluster: C) {
        if !cluster.has_followed() {
            let nodes: Vec<_> =
                cluster.local().nodes().filter(|node| node.status == NodeStatus::Ready).map(|node| node.id).collect();
            // A session sends heartbeats only after the check of its mark.
            let answered = async {
                for node in nodes {
                    while !self.0.has(node) {
                        sleep(POLL_INTERVAL).await;
                    }
                }
            };
            let _ = timeout(LONGEST_WAIT, answered).await;
        }
        self.1.run(cluster).await;
    }
}
