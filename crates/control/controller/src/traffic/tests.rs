//! Tests of the sums, with reports that are lost, repeated, late or from a new process.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ring_state::{Command, IngressCommand, State};
use ring_types::ingress::{CanaryCounts, Outcomes, RouteMetrics, RoutePeriod, RouteRates, TrafficReport};
use ring_types::traffic::{Counts, Observation};
use ring_types::{DeploymentId, NodeId, Span, Timestamp};
use uuid::Uuid;

use super::Traffic;
use crate::tests::fake::FakeCluster;

const CANARY: DeploymentId = DeploymentId(Uuid::from_u128(1));

/// A leader that watches one canary. Two of its three nodes have the ingress role.
struct Leader {
    traffic: Traffic,
    state: State,
    nodes: Vec<NodeId>,
    start: Instant,
}

impl Leader {
    fn new() -> Self {
        let fake = FakeCluster::bootstrapped(3);
        let nodes: Vec<_> = fake.state().nodes().map(|node| node.id).take(2).collect();
        for node in &nodes {
            fake.apply(Command::Ingress(IngressCommand::SetRole { node: *node, enabled: true }));
        }
        let (state, mut traffic, start) = (fake.state(), Traffic::default(), Instant::now());
        traffic.watch(&state, &BTreeSet::from([CANARY]), Timestamp(7), start);
        Self { traffic, state, nodes, start }
    }

    fn at(&self, second: u64) -> Instant {
        self.start + Duration::from_secs(second)
    }

    /// The stable version has nine answers for each one of the canary.
    fn report(&mut self, second: u64, node: usize, series: u64, (answered, errors): (u64, u64)) {
        let canary = Outcomes { answered, server_errors: errors / 2, failed_connections: errors - errors / 2 };
        let stable = Outcomes { answered: answered * 9, ..Outcomes::default() };
        let report = TrafficReport { canaries: vec![CanaryCounts { deployment: CANARY, series, stable, canary }], period: None };
        self.traffic.record(self.nodes[node], report, self.at(second));
    }

    fn report_period(&mut self, second: u64, node: usize, seconds: u64, routes: Vec<RouteMetrics>) {
        let report = TrafficReport { canaries: Vec::new(), period: Some(RoutePeriod { span: Span::seconds(seconds), routes }) };
        self.traffic.record(self.nodes[node], report, self.at(second));
    }

    fn observe(&self, second: u64) -> Observation {
        self.traffic.summary(&self.state, self.at(second)).observation(CANARY).unwrap().clone()
    }

    fn rates(&self, second: u64) -> Vec<RouteRates> {
        self.traffic.summary(&self.state, self.at(second)).routes
    }
}

fn counts(requests: u64, errors: u64) -> Counts {
    Counts { requests, errors }
}

fn requests(requests: u64) -> RouteMetrics {
    RouteMetrics { route: "a.test/".to_owned(), requests, ..RouteMetrics::default() }
}

#[test]
fn counts_from_before_the_first_report_are_left_out() {
    let mut leader = Leader::new();
    leader.report(0, 0, 1, (500, 500));
    leader.report(0, 1, 2, (0, 0));
    leader.report(1, 0, 1, (510, 503));
    leader.report(1, 1, 2, (20, 0));
    let seen = leader.observe(1);
    assert_eq!((seen.since, seen.total.canary, seen.total.previous), (Timestamp(7), counts(33, 3), counts(270, 0)));
    assert_eq!(seen.recent, seen.total);
}

#[test]
fn the_first_report_of_a_node_that_was_silent_counts() {
    let mut leader = Leader::new();
    leader.report(300, 0, 1, (80, 20));
    let seen = leader.observe(300);
    assert_eq!((seen.total.canary, seen.recent.canary), (counts(100, 20), counts(0, 0)));
}

#[test]
fn repeated_and_late_reports_add_nothing() {
    let mut leader = Leader::new();
    for (second, values) in (0..).zip([(0, 0), (30, 4), (30, 4), (10, 2), (40, 4)]) {
        leader.report(second, 0, 1, values);
    }
    assert_eq!(leader.observe(5).total.canary, counts(44, 4));
}

#[test]
fn a_new_process_adds_its_counts_to_those_of_the_old_one() {
    let mut leader = Leader::new();
    for (second, (series, values)) in (0..).zip([(1, (0, 0)), (1, (100, 6)), (2, (150, 1)), (1, (101, 6)), (2, (160, 1))]) {
        leader.report(second, 0, series, values);
    }
    assert_eq!(leader.observe(5).total.canary, counts(268, 7));
}

#[test]
fn a_late_fault_stands_out_in_the_recent_counts() {
    let mut leader = Leader::new();
    for second in 0..=600 {
        leader.report(second, 0, 1, (second.min(540) * 10, second.saturating_sub(540) * 10));
    }
    let seen = leader.observe(600);
    assert_eq!((seen.total.canary, seen.recent.canary), (counts(6000, 600), counts(600, 600)));
    assert_eq!(leader.observe(660).recent.canary, counts(0, 0));
}

#[test]
fn the_counts_of_a_long_silence_are_complete_but_not_recent() {
    let mut leader = Leader::new();
    leader.report(0, 0, 1, (5, 0));
    leader.report(3600, 0, 1, (105, 8));
    let seen = leader.observe(3600);
    assert_eq!((seen.total.canary, seen.recent.canary), (counts(108, 8), counts(0, 0)));
}

#[test]
fn an_ingress_node_is_silent_before_its_first_report_and_after_its_last() {
    let mut leader = Leader::new();
    assert_eq!(leader.observe(0).silent, leader.nodes);
    leader.report(0, 0, 1, (0, 0));
    leader.traffic.record(leader.nodes[1], TrafficReport::default(), leader.at(3));
    assert!(leader.observe(4).silent.is_empty());
    assert_eq!(leader.observe(6).silent, [leader.nodes[0]]);
}

#[test]
fn an_observation_keeps_its_start_and_ends_with_its_canary() {
    let mut leader = Leader::new();
    leader.traffic.watch(&leader.state, &BTreeSet::from([CANARY]), Timestamp(9), leader.at(0));
    assert_eq!(leader.observe(0).since, Timestamp(7));
    leader.traffic.watch(&leader.state, &BTreeSet::new(), Timestamp(9), leader.at(0));
    leader.report(0, 0, 1, (0, 0));
    leader.report(1, 0, 1, (5, 5));
    assert!(leader.traffic.observations(&leader.state, leader.at(1)).is_empty());
}

#[test]
fn the_rates_of_all_nodes_add_up_although_a_period_is_lost() {
    let mut leader = Leader::new();
    leader.report_period(3, 0, 3, vec![RouteMetrics { responses: vec![0, 24, 0, 0, 6], errors: 2, ..requests(30) }]);
    leader.report_period(9, 0, 3, vec![requests(30)]);
    leader.report_period(4, 1, 4, vec![RouteMetrics { errors: 8, ..requests(16) }]);
    leader.report_period(8, 1, 4, Vec::new());
    let rates = &leader.rates(9)[0];
    assert_eq!((rates.requests_per_hour, rates.errors_per_hour, rates.p50_micros), (12 * 3600, 2 * 3600, None));
    assert!(leader.rates(40).is_empty());
}

#[test]
fn percentiles_follow_from_the_histogram() {
    let mut leader = Leader::new();
    let latency = vec![0, 0, 80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 20];
    leader.report_period(3, 0, 3, vec![RouteMetrics { latency, ..requests(100) }]);
    let rates = &leader.rates(3)[0];
    assert_eq!((rates.p50_micros, rates.p99_micros), (Some(8125), Some(10_000_000)));
}
