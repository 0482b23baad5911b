//! Canaries: runs the planner function for the counts of the ingress nodes, and proposes its decisions.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use ring_planner::canary::judge;
use ring_state::{Action, Command, State, limits};
use ring_store::ProposeError;
use ring_types::Timestamp;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::heartbeats::Heartbeats;
use crate::supervise::Controller;
use crate::traffic::Traffic;

/// Interval between two checks. It adds to the time in which a bad canary gets requests.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(crate) struct CanaryJudge(pub(crate) Heartbeats);

impl CanaryJudge {
    fn decisions(&self, state: &State, now: Timestamp) -> Vec<Action> {
        let observations = {
            let mut traffic = self.0.traffic();
            traffic.watch(state, &state.canaries().map(|child| child.id).collect(), now, Instant::now());
            traffic.observations(state, Instant::now())
        };
        let decisions =
            observations.iter().filter_map(|one| judge(state, state.deployment(one.deployment)?, &one.observation, now));
        decisions.take(limits::ACTIONS_PER_PLAN).collect()
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for CanaryJudge {
    async fn run(self, cluster: C) {
        // The counts of an earlier term have a gap, in which another leader received the reports.
        *self.0.traffic() = Traffic::default();
        loop {
            let actions = self.decisions(&cluster.local(), cluster.now());
            if !actions.is_empty() {
                match cluster.propose(Command::Plan { actions }).await {
                    Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                    Err(error) => tracing::warn!(%error, "could not commit the decision about a canary; retrying"),
                    Ok(_) => {}
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
