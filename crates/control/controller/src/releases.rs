//! Continues releases without a client: records their progress and their result.

use std::time::Duration;

use async_trait::async_trait;
use ring_planner::{PlanTime, Waits, plan_releases};
use ring_store::ProposeError;
use ring_types::Timestamp;
use tokio::time::sleep;

use crate::ControllerOptions;
use crate::clock::{ClockJump, ClockSample};
use crate::cluster::Cluster;
use crate::planner_loop::{CLOCK_TOLERANCE, FreshIds};
use crate::supervise::Controller;

/// Interval between two checks of the state. Readiness and deadlines depend on the time, so changes alone are not enough.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(crate) struct Releases(pub(crate) ControllerOptions);

#[async_trait]
impl<C: Cluster> Controller<C> for Releases {
    async fn run(self, cluster: C) {
        let (mut leading_since, mut last_sample) = (cluster.now(), ClockSample::new(cluster.now()));
        loop {
            let sample = ClockSample::new(cluster.now());
            // A jump of the clock can exceed a deadline at once, so the members get the same time as after an election.
            if let Some(ClockJump::ClockAdjusted(_)) = last_sample.detect_jump(sample, CLOCK_TOLERANCE) {
                leading_since = cluster.now();
            }
            last_sample = sample;
            match advance_releases(&cluster, leading_since, self.0.waits).await {
                Ok(()) => sleep(CHECK_INTERVAL).await,
                Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                Err(error) => {
                    tracing::warn!(%error, "could not commit the progress of a release; retrying");
                    sleep(self.0.retry_delay).await;
                }
            }
        }
    }
}

async fn advance_releases<C: Cluster>(cluster: &C, leading_since: Timestamp, waits: Waits) -> Result<(), ProposeError> {
    let commands = plan_releases(&cluster.local(), PlanTime { now: cluster.now(), leading_since, waits }, &mut FreshIds);
    for command in commands {
        cluster.propose(command.into()).await?;
    }
    Ok(())
}
