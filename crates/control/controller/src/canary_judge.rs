//! Runs the planner functions for the counts of the ingress nodes, and proposes their decisions about canaries and releases.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use ring_planner::canary::judge;
use ring_planner::judge_routes;
use ring_state::{Action, Command, ReleaseCommand, State, limits};
use ring_store::ProposeError;
use ring_types::Timestamp;
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::heartbeats::Heartbeats;
use crate::planner_loop::FreshIds;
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

    fn failed_releases(&self, state: &State, now: Timestamp) -> Vec<ReleaseCommand> {
        let watched = self.0.traffic().releases.follow(state, now, Instant::now());
        let failed = watched.iter().filter_map(|(key, routes)| {
            let release = state.release(&key.namespace, &key.name, key.number)?;
            judge_routes(state, release, |route| routes.get(route).copied().unwrap_or_default(), now, &mut FreshIds)
        });
        failed.collect()
    }
}

#[async_trait]
impl<C: Cluster> Controller<C> for CanaryJudge {
    async fn run(self, cluster: C) {
        // The counts of an earlier term have a gap, in which another leader received the reports.
        *self.0.traffic() = Traffic::default();
        loop {
            let (state, now) = (cluster.local(), cluster.now());
            let actions = self.decisions(&state, now);
            let plan = (!actions.is_empty()).then_some(Command::Plan { actions });
            for command in plan.into_iter().chain(self.failed_releases(&state, now).into_iter().map(Command::from)) {
                match cluster.propose(command).await {
                    Err(ProposeError::Shutdown | ProposeError::Storage(_)) => return,
                    Err(error) => tracing::warn!(%error, "could not commit the decision about a canary or a release; retrying"),
                    Ok(_) => {}
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
