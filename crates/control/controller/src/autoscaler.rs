//! Autoscaling: runs the planner function for measured loads and proposes the result.

use std::time::Duration;

use async_trait::async_trait;
use ring_planner::autoscale;
use ring_state::{Command, limits};
use ring_store::ProposeError;
use tokio::time::sleep;

use crate::clock::ClockSample;
use crate::cluster::Cluster;
use crate::supervise::Controller;
use crate::{ControllerOptions, Heartbeats};

/// Interval between two checks. Nodes measure less often.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Autoscaler {
    heartbeats: Heartbeats,
    options: ControllerOptions,
}

impl Autoscaler {
    pub(crate) fn new(heartbeats: Heartbeats, options: ControllerOptions) -> Self {
        Self { heartbeats, options }
    }

    async fn scale<C: Cluster>(&self, cluster: &C) -> Result<(), ProposeError> {
        let (state, options) = (cluster.local(), &self.options.autoscale);
        let loads = self.heartbeats.loads();
        loads.prune(&state);
        let now = ClockSample::new(cluster.now());
        let mut measured = loads.snapshot(now.steady, options.stale_after);
        for load in measured.values_mut() {
            load.at = now.to_cluster_time(load.at);
        }
        let mut actions = autoscale(&state, &measured, now.cluster, options);
        actions.truncate(limits::ACTIONS_PER_PLAN);
        if actions.is_empty() {
            return Ok(());
        }
        match cluster.propose(Command::Plan { actions }).await {
            Err(error @ (ProposeError::Shutdown | ProposeError::Storage(_))) => Err(error),
            Err(error) => {
                tracing::warn!(%error, "could not commit autoscaling; retrying");
                Ok(())
            }
            Ok(_) => Ok(()),
        }
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for Autoscaler {
    async fn run(self, cluster: C) {
        while self.scale(&cluster).await.is_ok() {
            sleep(CHECK_INTERVAL).await;
        }
    }
}
