//! The controllers of the leader: they watch the state, run planner functions and propose the results.
//!
//! The controllers run on every control node and act only while it leads. Their memory is a cache that a new leader builds
//! again: changed deployments, timers and heartbeats. A notification only triggers a new plan and contains no decision. Start,
//! normal operation and an election therefore use the same path.

mod autoscaler;
mod ca_rotation;
mod canary_judge;
mod clock;
mod cluster;
mod data_key_rotation;
mod dead_member_cleanup;
mod deliveries;
mod heartbeats;
mod leader_announcement;
mod leases;
mod loads;
mod options;
mod planner_loop;
mod releases;
mod roll_call;
mod supervise;
mod timers;
mod traffic;
mod work_queue;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use cluster::Cluster;
pub use data_key_rotation::Rekeyer;
pub use deliveries::{Deliverer, DeliveryAttempt, DeliveryError, DeliveryOptions};
pub use heartbeats::Heartbeats;
pub use options::ControllerOptions;
use ring_store::Store;
use roll_call::AfterRollCall;

/// All controllers of a control node. Dropping this value stops them.
#[derive(Debug)]
pub struct Controllers {
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl Controllers {
    /// Starts the controllers, which act while `store` leads. The server records heartbeats in `heartbeats`. `rekeyer` encrypts
    /// values again after a key rotation. `deliverer` sends events to webhooks.
    pub fn start(
        store: Store,
        heartbeats: Heartbeats,
        rekeyer: Arc<dyn Rekeyer>,
        deliverer: Arc<dyn Deliverer>,
        options: ControllerOptions,
    ) -> Self {
        let mut controllers = Self::start_without_webhooks(store.clone(), heartbeats, rekeyer, options.clone());
        controllers.start_webhooks(store, deliverer, options);
        controllers
    }

    fn start_without_webhooks<C: Cluster>(
        cluster: C,
        heartbeats: Heartbeats,
        rekeyer: Arc<dyn Rekeyer>,
        options: ControllerOptions,
    ) -> Self {
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let planner = AfterRollCall(heartbeats.clone(), planner_loop::PlannerController::new(options.clone()));
        tasks.spawn(supervise::run_while_leader("planner", cluster.clone(), stop.clone(), planner));
        let scaling = autoscaler::Autoscaler::new(heartbeats.clone(), options.clone());
        tasks.spawn(supervise::run_while_leader("autoscaling", cluster.clone(), stop.clone(), scaling));
        let releases = AfterRollCall(heartbeats.clone(), releases::Releases(options.clone()));
        tasks.spawn(supervise::run_while_leader("releases", cluster.clone(), stop.clone(), releases));
        let rotation = data_key_rotation::DataKeyRotation::new(rekeyer, options.clone());
        tasks.spawn(supervise::run_while_leader("key-rotation", cluster.clone(), stop.clone(), rotation));
        tasks.spawn(supervise::run_while_leader("ca-rotation", cluster.clone(), stop.clone(), ca_rotation::Phases));
        if let Some(removal) = options.remove_dead_after.map(dead_member_cleanup::DeadMemberCleanup::new) {
            tasks.spawn(supervise::run_while_leader("removal", cluster.clone(), stop.clone(), removal));
        }
        let canaries = canary_judge::CanaryJudge(heartbeats.clone());
        tasks.spawn(supervise::run_while_leader("canaries", cluster.clone(), stop.clone(), canaries));
        let leases = leases::LeaseMonitor::new(heartbeats, options);
        tasks.spawn(supervise::run_while_leader("leases", cluster, stop.clone(), leases));
        Self { stop, tasks }
    }

    /// Starts the controllers for webhooks.
    fn start_webhooks<C: Cluster>(&mut self, cluster: C, deliverer: Arc<dyn Deliverer>, options: ControllerOptions) {
        let announcer = leader_announcement::LeaderAnnouncer(options.clone());
        self.tasks.spawn(supervise::run_while_leader("leader-announcement", cluster.clone(), self.stop.clone(), announcer));
        let deliveries = deliveries::Deliveries::new(deliverer, options);
        self.tasks.spawn(supervise::run_while_leader("deliveries", cluster, self.stop.clone(), deliveries));
    }

    /// Stops all controllers and waits for their end.
    pub async fn shutdown(mut self) {
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Drop for Controllers {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
