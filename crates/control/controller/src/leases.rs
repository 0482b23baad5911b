//! Proposes a new node status when heartbeats stop or return.

use std::time::Duration;

use async_trait::async_trait;
use ring_planner::{LeaseCheck, LossSuppression, check_leases};
use ring_state::Command;
use ring_store::ProposeError;
use ring_types::Timestamp;
use tokio::time::sleep;

use crate::clock::ClockSample;
use crate::cluster::Cluster;
use crate::supervise::Controller;
use crate::{ControllerOptions, Heartbeats};

/// Longest interval between two checks. It limits the delay until a node is ready again.
const MAX_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(crate) struct LeaseMonitor {
    heartbeats: Heartbeats,
    options: ControllerOptions,
}

impl LeaseMonitor {
    pub(crate) fn new(heartbeats: Heartbeats, options: ControllerOptions) -> Self {
        Self { heartbeats, options }
    }

    fn interval(&self) -> Duration {
        (self.options.leases.unreachable_after.duration() / 5).clamp(Duration::from_millis(10), MAX_INTERVAL)
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for LeaseMonitor {
    async fn run(self, cluster: C) {
        let interval = self.interval();
        // A longer gap between two checks means that this process was paused. Missing heartbeats then prove nothing.
        let stall = self.options.leases.unreachable_after.duration() / 2 + interval;
        let mut last = ClockSample::new(cluster.now());
        let mut since = last.steady;
        let mut suppression = LossSuppression::default();
        let mut suppressed = 0;
        loop {
            let sample = ClockSample::new(cluster.now());
            if let Some(fault) = last.detect_jump(sample, stall) {
                tracing::warn!(?fault, "this process was paused or the system clock changed; all heartbeat timeouts restart");
                since = sample.steady;
                suppression = LossSuppression::default();
            }
            last = sample;
            let check = self.check(&cluster, &mut suppression, since, sample);
            if check.suppressed_losses > 0 && check.suppressed_losses != suppressed {
                tracing::warn!(
                    nodes = check.suppressed_losses,
                    "too many nodes are unreachable at once, so none becomes lost; check the network of this control node"
                );
            }
            suppressed = check.suppressed_losses;
            if self.propose_changes(&cluster, check).await.is_err() {
                return;
            }
            sleep(interval).await;
        }
    }
}

impl LeaseMonitor {
    /// `since` is a time of the steady clock.
    fn check<C: Cluster>(
        &self,
        cluster: &C,
        suppression: &mut LossSuppression,
        since: Timestamp,
        now: ClockSample,
    ) -> LeaseCheck {
        let state = cluster.local();
        let heartbeats = self.heartbeats.snapshot(&state, now);
        check_leases(&state, &heartbeats, suppression, now.to_cluster_time(since), now.cluster, &self.options.leases)
    }

    async fn propose_changes<C: Cluster>(&self, cluster: &C, check: LeaseCheck) -> Result<(), ProposeError> {
        for lost in check.lost_runtimes {
            tracing::warn!(node = %lost.node, runtime = %lost.runtime, "the runtime does not answer; its instances count as lost");
            Self::propose(cluster, Command::LoseRuntime(lost)).await?;
        }
        if check.changes.is_empty() {
            return Ok(());
        }
        for change in &check.changes {
            tracing::info!(node = %change.node, status = ?change.status, "node status changes");
        }
        Self::propose(cluster, Command::SetNodeStatus { changes: check.changes }).await
    }

    async fn propose<C: Cluster>(cluster: &C, command: Command) -> Result<(), ProposeError> {
        match cluster.propose(command).await {
            Ok(_) => Ok(()),
            Err(error @ (ProposeError::Shutdown | ProposeError::Storage(_))) => Err(error),
            Err(error) => {
                tracing::warn!(%error, "could not commit the new node status; checking again");
                Ok(())
            }
        }
    }
}
