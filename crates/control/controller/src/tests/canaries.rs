//! Tests of the way from the reports of an ingress node to the decision about a canary.

use std::sync::Arc;
use std::time::Duration;

use ring_planner::LeaseOptions;
use ring_state::{Command, IngressCommand};
use ring_types::ingress::{CanaryCounts, Outcomes, RouteDefinition, RouteTls, TrafficReport};
use ring_types::traffic::Observation;
use ring_types::{CanaryPolicy, DeploymentId, NodeId, Span, Specification, UpdatePolicy};

use super::FakeRekeyer;
use super::fake::{FakeCluster, worker};
use crate::{ControllerOptions, Controllers, Heartbeats};

/// A leader with one ingress node and a ready canary.
struct Trial {
    fake: FakeCluster,
    heartbeats: Heartbeats,
    node: NodeId,
    canary: DeploymentId,
    controllers: Controllers,
}

impl Trial {
    async fn start(duration: Option<Span>) -> Self {
        let (fake, heartbeats) = (FakeCluster::bootstrapped(1), Heartbeats::new());
        let node = fake.state().nodes().next().unwrap().id;
        fake.apply(Command::Ingress(IngressCommand::SetRole { node, enabled: true }));
        // The node sends no heartbeats, and an instance on an unreachable node is not ready.
        let leases =
            LeaseOptions { unreachable_after: Span::seconds(600), lost_after: Span::seconds(1200), max_lost_percent: 50 };
        let options = ControllerOptions { leases, ..ControllerOptions::default() };
        let controllers = Controllers::start_without_webhooks(fake.clone(), heartbeats.clone(), Arc::new(FakeRekeyer), options);
        fake.set_leader(true);
        let routes =
            vec![RouteDefinition { host: "a.test".to_owned(), port: 80, tls: RouteTls::Off, ..RouteDefinition::default() }];
        let update =
            Some(UpdatePolicy { canary: Some(CanaryPolicy { duration, ..CanaryPolicy::default() }), ..UpdatePolicy::default() });
        let mut versions = Vec::new();
        for image in ["old", "new"] {
            let id = fake.create(Specification { image: image.to_owned(), routes: routes.clone(), update, ..worker("web", 1) });
            fake.wait_until(|state| state.instances_of(id).next().is_some()).await;
            fake.start_instance(id);
            versions.push(id);
        }
        let trial = Self { fake, heartbeats, node, canary: versions[1], controllers };
        trial.observe(|_| true).await;
        trial
    }

    /// Waits until the leader has an observation that satisfies the condition.
    async fn observe(&self, wanted: impl Fn(&Observation) -> bool) -> Observation {
        let mut ticks = tokio::time::interval(Duration::from_millis(10));
        let found = async {
            loop {
                ticks.tick().await;
                let traffic = self.heartbeats.cluster_traffic(&self.fake.state());
                if let Some(observation) = traffic.observation(self.canary).filter(|observation| wanted(observation)) {
                    return observation.clone();
                }
            }
        };
        tokio::time::timeout(Duration::from_secs(20), found).await.unwrap()
    }

    fn report(&self, answered: u64, server_errors: u64) {
        let stable = Outcomes { answered: answered * 9, ..Outcomes::default() };
        let canary = Outcomes { answered, server_errors, failed_connections: 0 };
        let canaries = vec![CanaryCounts { deployment: self.canary, series: 1, stable, canary }];
        self.heartbeats.record_traffic(self.node, TrafficReport { canaries, period: None });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_canary_with_errors_fails_while_it_waits_for_a_person() {
    let trial = Trial::start(None).await;
    trial.fake.wait_idle().await;
    trial.fake.fail_next(1);
    trial.report(0, 0);
    trial.report(160, 40);
    trial.fake.wait_until(|state| state.deployment(trial.canary).is_some_and(|child| child.has_failed_rollout())).await;
    trial.controllers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promotion_waits_for_the_report_of_a_silent_node() {
    let trial = Trial::start(Some(Span(1))).await;
    assert_eq!(trial.observe(|_| true).await.silent, [trial.node]);
    let canary = |state: &ring_state::State| state.deployment(trial.canary)?.canary();
    // An earlier report would be outdated when the instance becomes ready.
    trial.fake.wait_until(|state| canary(state).is_some_and(|canary| canary.ready_at.is_some())).await;
    let promoted_at = |state: &ring_state::State| canary(state)?.promoted_at;
    assert_eq!(promoted_at(&trial.fake.state()), None);
    trial.report(0, 0);
    trial.fake.wait_until(|state| promoted_at(state).is_some()).await;
    trial.controllers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_term_starts_the_observation_again() {
    let trial = Trial::start(None).await;
    trial.report(0, 0);
    trial.report(50, 0);
    let first = trial.observe(|seen| seen.total.canary.requests == 50).await;
    trial.fake.wait_idle().await;
    trial.fake.set_leader(false);
    trial.fake.set_leader(true);
    let second = trial.observe(|seen| seen.since > first.since).await;
    assert_eq!((second.total.canary.requests, second.silent), (0, vec![trial.node]));
    trial.controllers.shutdown().await;
}
